/* rpc/address.h: socket addresses, and their texts. */
#ifndef RPC_ADDRESS_H
#define RPC_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

/* "1.2.3.4:7600" or "[::1]:7600" to a socket address: 0 or -EINVAL. */
int address_parse(const char *text, struct sockaddr_storage *out);
/* For bind() and connect(). */
socklen_t address_size(const struct sockaddr_storage *address);
/* A non-blocking listening socket, or -errno: -EADDRINUSE, -EADDRNOTAVAIL, -EACCES, ... */
int address_listen(const struct sockaddr_storage *address, int backlog);
/* False: no interface of this host has the IP of @text any more, which was its own. */
bool address_is_here(const char *text);
/* Returns true if @text is in 127.0.0.0/8 or is ::1. The port is optional. */
bool address_is_loopback(const char *text);
/* The text for address_parse(), cut to @room. */
void address_print(const struct sockaddr_storage *address, char *out, size_t room);
/* True when the IPs are equal, whatever the ports. */
bool address_is_same_ip(const struct sockaddr_storage *a, const struct sockaddr_storage *b);
/* To bind to any port of the same IP. */
void address_clear_port(struct sockaddr_storage *address);

#endif
