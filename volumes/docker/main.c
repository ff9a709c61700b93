/* paxfs-docker: the volume plugin for Docker and podman. See paxfs-docker(8). */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/quantity.h"
#include "volumes/confinement.h"
#include "volumes/docker/server.h"

#define DEFAULT_SOCKET "/run/docker/plugins/paxfs.sock"
#define DEFAULT_CACHE  "/var/cache/paxfs-docker"

enum {
    TIMEOUT_S_MAX = 55, /* Docker abandons most calls after 60 s */
    LOOKUP_TIMEOUT_MS = 3000,
    REFRESH_S = 30,
    WATCH_US = 500000,
    ACTIVATED_FD = 3, /* see sd_listen_fds(3) */
};

static const char usage[] =
    "usage: paxfs-docker [--mount DIR] [--timeout SECONDS] [--socket PATH] [--cache DIR]\n"
    "Provides the volume driver 'paxfs' to Docker and podman. To start it, run:\n"
    "  systemctl enable --now paxfs-docker\n\n"
    "  --mount DIR        the paxfs mount with the volumes (default: the only one)\n"
    "  --timeout SECONDS  how long a call waits for a quorum (default: 20)\n"
    "  --socket PATH      unless systemd passes a socket (default: " DEFAULT_SOCKET ")\n"
    "  --cache DIR        a local directory for volume names (default: " DEFAULT_CACHE ")\n";

static int read_timeout(char *value, void *timeout_ms)
{
    uint64_t seconds;
    if (!quantity_parse_seconds(value, 1, TIMEOUT_S_MAX, &seconds)) {
        fprintf(stderr, "paxfs-docker: --timeout takes 1 to %d seconds, not '%s'\n", TIMEOUT_S_MAX,
                ESCAPED(value));
        return -EINVAL;
    }
    *(uint32_t *)timeout_ms = (uint32_t)seconds * 1000;
    return 0;
}

static bool is_socket_activated(void)
{
    const char *pid = getenv("LISTEN_PID"), *count = getenv("LISTEN_FDS");
    return pid && count && strtol(pid, NULL, 10) == getpid() && strtol(count, NULL, 10) > 0;
}

/* The caller's next use of @path reports any error. */
static void make_parents(char *path)
{
    for (char *slash = strchr(path, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        mkdir(path, 0700);
        *slash = '/';
    }
}

static bool is_abandoned_socket(const struct sockaddr_un *address)
{
    struct stat st;
    if (lstat(address->sun_path, &st) != 0 || !S_ISSOCK(st.st_mode))
        return false;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    bool is_refused = connect(fd, (const struct sockaddr *)address, sizeof *address) != 0 &&
                      errno == ECONNREFUSED;
    close(fd);
    return is_refused;
}

/* Returns the socket or -errno. */
static int listen_on(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (*path == '\0')
        return -ENOENT;
    if (strlen(path) >= sizeof address.sun_path)
        return -ENAMETOOLONG;
    memcpy(address.sun_path, path, strlen(path) + 1);
    make_parents(address.sun_path);
    if (is_abandoned_socket(&address))
        unlink(path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    mode_t mask = umask(0177);
    int rc = bind(fd, (struct sockaddr *)&address, sizeof address);
    umask(mask);
    if (rc == 0 && listen(fd, SOMAXCONN) == 0)
        return fd;
    rc = -errno;
    close(fd);
    return rc;
}

/* Returns the directory or -errno. */
static int open_cache(const char *path)
{
    if (mkdir(path, 0700) != 0 && errno != EEXIST)
        return -errno;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

static void *refresh_periodically(void *plugin)
{
    for (;;) {
        docker_plugin_refresh(plugin);
        sleep(REFRESH_S);
    }
    return NULL;
}

struct watcher {
    const struct docker_plugin *plugin;
    struct volumes *volumes; /* with the longest timeout, so that a hung mount holds one thread */
};

/* The name cache must be complete at the time when the mount disappears. */
static void *watch_store(void *watcher)
{
    const struct watcher *w = watcher;
    for (uint64_t version = 0;; usleep(WATCH_US))
        docker_plugin_cache_stored(w->plugin, w->volumes, &version);
    return NULL;
}

static bool start_detached(void *(*run)(void *), void *argument)
{
    pthread_t thread;
    return pthread_create(&thread, NULL, run, argument) == 0 && pthread_detach(thread) == 0;
}

/* Serves until SIGTERM or SIGINT. Returns false if memory or threads are lacking. */
static bool serve(struct volumes_config config, int listener, int name_cache)
{
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigaddset(&stop, SIGINT);
    pthread_sigmask(SIG_BLOCK, &stop, NULL);
    signal(SIGPIPE, SIG_IGN);
    descriptor_raise_limit(); /* each running call needs about 12 descriptors */

    static struct docker_plugin plugin; /* the threads use both until the process exits */
    static struct watcher watcher;
    if (config.mount) /* --state also accepts a mount point */
        advice_set_state(config.mount);
    plugin.name_cache = name_cache;
    plugin.volumes = volumes_open(&config);
    plugin.lookups = volumes_open(&(struct volumes_config){
        .mount = config.mount, .timeout_ms = MIN(config.timeout_ms, LOOKUP_TIMEOUT_MS)});
    watcher.plugin = &plugin;
    watcher.volumes =
        volumes_open(&(struct volumes_config){.mount = config.mount, .timeout_ms = UINT32_MAX});
    if (!plugin.volumes || !plugin.lookups || !watcher.volumes ||
        !start_detached(refresh_periodically, &plugin) || !start_detached(watch_store, &watcher))
        return false;
    struct MHD_Daemon *server = docker_server_start(&plugin, listener);
    if (!server)
        return false;
    int received = 0;
    sigwait(&stop, &received);
    docker_server_stop(server, config.timeout_ms);
    docker_plugin_cache_stored(&plugin, plugin.lookups, &(uint64_t){0}); /* before the unmount */
    return true;
}

int main(int argc, char **argv)
{
    struct volumes_config config = {.timeout_ms = VOLUME_TIMEOUT_MS, .maintains = true};
    const char *socket_path = DEFAULT_SOCKET, *cache_path = DEFAULT_CACHE;
    const struct argument table[] = {
        {.name = "mount", .text = &config.mount},
        {.name = "timeout", .read = read_timeout, .into = &config.timeout_ms},
        {.name = "socket", .text = &socket_path},
        {.name = "cache", .text = &cache_path},
        {.name = "version", .letter = 'V', .print = "paxfs-docker " PAXFS_VERSION "\n"},
        {.name = "help", .letter = 'h', .print = usage},
    };
    arguments_read(argc, argv, table, EXIT_FAILED);
    if (optind < argc) {
        fprintf(stderr, "paxfs-docker: unexpected argument '%s'; see paxfs-docker --help\n",
                ESCAPED(argv[optind]));
        return EXIT_FAILED;
    }

    int name_cache = open_cache(cache_path);
    if (name_cache < 0) {
        fprintf(stderr, "paxfs-docker: cannot open %s: %s; run as root, or pass another --cache\n",
                ESCAPED(cache_path), strerror(-name_cache));
        return EXIT_FAILED;
    }
    int listener = is_socket_activated() ? ACTIVATED_FD : listen_on(socket_path);
    if (listener < 0) {
        fprintf(stderr, "paxfs-docker: cannot listen on %s: %s; %s\n", ESCAPED(socket_path),
                strerror(-listener),
                listener == -EADDRINUSE ? "check whether the plugin is already running"
                                        : "run as root, or pass another --socket");
        return EXIT_FAILED;
    }
    confinement_enter("paxfs-docker", CONFINEMENT_NO_MOUNTS);
    if (!serve(config, listener, name_cache)) {
        fprintf(stderr,
                "paxfs-docker: cannot start; check its limits on memory, threads and files\n");
        return EXIT_FAILED;
    }
    return EXIT_FINE;
}
