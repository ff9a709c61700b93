/* paxfs-csi: the CSI driver. See paxfs-csi(8). */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "base/text/quantity.h"
#include "volumes/confinement.h"
#include "volumes/csi/decode.h"
#include "volumes/csi/server.h"

#define DEFAULT_DIR      "/run/paxfs-csi"
#define DEFAULT_ENDPOINT DEFAULT_DIR "/csi.sock"
#define SCHEME           "unix://"

enum {
    TIMEOUT_S_MAX = 3600,
    GRACE_MS = 5000, /* lets the volume layer report its own timeout, which is more specific */
};

static const char usage[] =
    "Usage: paxfs-csi [OPTION...]\n"
    "Provide paxfs volumes to Kubernetes or Nomad through the Container Storage Interface.\n"
    "\n"
    "  --endpoint SOCKET  listen here (default: $CSI_ENDPOINT, or " DEFAULT_ENDPOINT ")\n"
    "  --kubelet-dir DIR  register with the kubelet that has this root directory; repeatable\n"
    "  --mount DIR        the paxfs mount (default: root's only paxfs mount)\n"
    "  --node-id NAME     the name of this node (default: the host name)\n"
    "  --timeout SECONDS  how long a call waits for paxfs (default: 20)\n"
    "  -V, --version      print the version\n"
    "  -h, --help         print this text\n";

struct settings {
    struct volumes_config volumes;
    struct csi_driver driver;
    struct csi_listener listeners[CSI_LISTENERS_MAX]; /* the first is the endpoint */
    size_t listener_count;
    char host_name[CSI_STRING_MAX + 1];
};

static int read_kubelet_dir(char *value, void *into)
{
    struct settings *settings = into;
    if (settings->listener_count == CSI_LISTENERS_MAX) {
        complain("--kubelet-dir can be given at most %d times", CSI_LISTENERS_MAX - 1);
        return -EINVAL;
    }
    if (*value != '/' || !csi_listener_init(&settings->listeners[settings->listener_count++], value,
                                            "/plugins_registry/paxfs.sock")) {
        complain("--kubelet-dir %s: the path must be absolute, and short enough for a socket",
                 ESCAPED(value));
        return -EINVAL;
    }
    return 0;
}

static int read_timeout(char *value, void *into)
{
    uint64_t seconds;
    if (!quantity_parse_seconds(value, 1, TIMEOUT_S_MAX, &seconds)) {
        complain("--timeout %s: expected 1 to %d seconds", ESCAPED(value), TIMEOUT_S_MAX);
        return -EINVAL;
    }
    *(uint32_t *)into = (uint32_t)seconds * 1000;
    return 0;
}

static bool read_settings(int argc, char **argv, struct settings *settings)
{
    const char *endpoint = getenv("CSI_ENDPOINT"), *node_id = settings->host_name;
    gethostname(settings->host_name, sizeof(settings->host_name) - 1);
    const struct argument table[] = {
        {"endpoint", .text = &endpoint},
        {"kubelet-dir", .read = read_kubelet_dir, .into = settings},
        {"mount", .text = &settings->volumes.mount},
        {"node-id", .text = &node_id},
        {"timeout", .read = read_timeout, .into = &settings->volumes.timeout_ms},
        {"version", 'V', .print = "paxfs-csi " PAXFS_VERSION "\n"},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, table, EXIT_FAILED);
    if (!endpoint)
        endpoint = DEFAULT_ENDPOINT;
    else if (strncmp(endpoint, SCHEME, strlen(SCHEME)) == 0)
        endpoint += strlen(SCHEME);
    settings->driver = (struct csi_driver){.node_id = node_id, .endpoint = endpoint};

    if (optind < argc)
        complain("unexpected argument %s; see paxfs-csi --help", ESCAPED(argv[optind]));
    else if (*endpoint != '/' || !csi_listener_init(&settings->listeners[0], endpoint, ""))
        complain("endpoint %s: expected unix:///PATH or /PATH, with a path of at most 107 bytes",
                 ESCAPED(endpoint));
    else if (!*node_id || strlen(node_id) > CSI_STRING_MAX ||
             strcmp(node_id, ESCAPED(node_id)) != 0)
        complain("--node-id: expected a printable name of 1 to %d bytes", CSI_STRING_MAX);
    else if (geteuid() != 0)
        complain("only root can mount volumes; use sudo");
    else
        return true;
    return false;
}

static bool open_endpoint(struct csi_listener *listener)
{
    const char *path = listener->address.sun_path;
    if (strcmp(path, DEFAULT_ENDPOINT) == 0)
        mkdir(DEFAULT_DIR, 0700);
    int rc = csi_listener_open(listener);
    if (rc < 0)
        complain("cannot listen on %s: %s%s", ESCAPED(path), strerror(-rc),
                 rc == -EADDRINUSE ? "; stop the other driver, or use another --endpoint" : "");
    else
        log_event(LOG_INFO, "event=csi_listening path=\"%s\"", ESCAPED_IN_QUOTES(path));
    return rc == 0;
}

/* Must precede the first thread, which inherits the signal mask. */
static int open_stop_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    return signalfd(-1, &signals, SFD_CLOEXEC);
}

int main(int argc, char **argv)
{
    complain_as("paxfs-csi");
    signal(SIGPIPE, SIG_IGN);
    descriptor_raise_limit(); /* each running call needs about 12 descriptors */
    struct settings settings = {
        .volumes = {.timeout_ms = VOLUME_TIMEOUT_MS, .maintains = true},
        .listener_count = 1,
    };
    int stop_fd = open_stop_signals();
    if (!read_settings(argc, argv, &settings) || !open_endpoint(&settings.listeners[0]))
        return EXIT_FAILED;
    if (settings.volumes.mount) /* --state also accepts a mount point */
        advice_set_state(settings.volumes.mount);
    confinement_enter("paxfs-csi", CONFINEMENT_BIND_MOUNTS);
    struct csi_calls calls = {
        .driver = &settings.driver,
        .timeout_ns = ((uint64_t)settings.volumes.timeout_ms + GRACE_MS) * 1000000,
        .finished_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
    };
    settings.driver.volumes = volumes_open(&settings.volumes);
    if (stop_fd < 0 || calls.finished_fd < 0 || !settings.driver.volumes) {
        complain("cannot start: out of memory or file descriptors");
        return EXIT_FAILED;
    }
    csi_serve(&calls, settings.listeners, settings.listener_count, stop_fd);
    if (calls.running) /* the orchestrator repeats these calls */
        _exit(EXIT_FINE);
    volumes_close(settings.driver.volumes);
    return EXIT_FINE;
}
