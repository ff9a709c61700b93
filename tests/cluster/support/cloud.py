"""Hosts in separate private networks, which reach each other only by their public addresses."""
from hosts import Network


class Cloud(Network):
    """Host K has the address 10.K.0.2, which the router translates from and to 192.0.2.K. It does not forward a
    host's packets back to that host (no hairpin NAT)."""

    def __init__(self, c, count):
        super().__init__(c, count)
        self.routes = {}
        self.configure("sysctl", "-qw", "net.ipv4.ip_forward=1")
        for k, host in enumerate(self.hosts, 1):
            self.configure("ip", "link", "set", host.port, "nomaster")
            self.configure("ip", "address", "add", "169.254.0.1/32", "dev", host.port)
            self.place(host, "10.%d.0.2" % k, "192.0.2.%d" % k)

    def place(self, host, private, public, port=7600):
        """Gives @host the address @private, and forwards @public:@port to its port 7600. Connections to or from
        its previous public address stop working."""
        if private != host.address:
            host.run("ip address flush dev eth0 && ip address add %s/32 dev eth0 && "
                     "ip route replace default via 169.254.0.1 dev eth0 onlink" % private)
            host.address = private
        self.configure("ip", "route", "replace", private, "dev", host.port)
        self.routes[host] = private, public, port
        publics = ", ".join(route[1] for route in self.routes.values())
        inward = outward = hairpins = ""
        for each, (private, public, port) in self.routes.items():
            hairpins += "iifname %s oifname %s drop; " % (each.port, each.port)
            if private != public:
                inward += "ip daddr %s tcp dport %d dnat to %s:7600; " % (public, port, private)
                outward += "ip saddr %s snat to %s; " % (private, public)
        self.configure("nft", """flush ruleset; table ip cloud {
            chain inward { type nat hook prerouting priority -100; %s }
            chain outward { type nat hook postrouting priority 100; %s }
            chain across { type filter hook forward priority 0; %s
                ct original ip daddr != { %s } drop; ct state established ct reply ip daddr != { %s } drop; }
        }""" % (inward, outward, hairpins, publics, publics))

    def hide(self, host, private):
        """Gives @host the address @private, which another host may have too. A router of its own, for which its
        packet filter stands in, translates that to the address that it had."""
        host.run("ip address add %s/32 dev eth0 && nft 'table ip router { "
                 "chain inward { type nat hook prerouting priority -100; dnat to %s; }; "
                 "chain outward { type nat hook postrouting priority 100; oifname eth0 snat to %s; }; }'"
                 % (private, private, host.address))
