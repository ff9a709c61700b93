#include "volumes/csi/fields.h"

#include <linux/mount.h>
#include <openssl/sha.h>
#include <string.h>

#include "base/escape.h"

#define HASH_PREFIX "sha256-"
/* Kubernetes can add parameters with this prefix, such as the name of the claim. */
#define METADATA_PREFIX "csi.storage.k8s.io/"

enum { HASH_SIZE = 20 };

static const struct {
    const char *name;
    uint64_t attribute;
} mount_flags[] = {
    {"ro", MOUNT_ATTR_RDONLY},
    {"nosuid", MOUNT_ATTR_NOSUID},
    {"nodev", MOUNT_ATTR_NODEV},
    {"noexec", MOUNT_ATTR_NOEXEC},
    {"noatime", MOUNT_ATTR_NOATIME},
    {"nodiratime", MOUNT_ATTR_NODIRATIME},
    {"rw", 0},
    {"relatime", 0},
    {"defaults", 0},
};

bool csi_require(const char *value, const char *field, struct grpc_reply *reply)
{
    return *value || grpc_fail(reply, GRPC_INVALID_ARGUMENT, "%s is missing", field);
}

void csi_hash(const char *text, char out[CSI_ID_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    SHA256((const uint8_t *)text, strlen(text), digest);
    char *end = stpcpy(out, HASH_PREFIX);
    for (size_t i = 0; i < HASH_SIZE; i++)
        end += sprintf(end, "%02x", digest[i]);
}

void csi_source_id(const char *source, char out[CSI_ID_SIZE])
{
    if (snprintf(out, CSI_ID_SIZE, "%s", source) > CSI_STRING_MAX)
        csi_hash(source, out);
}

bool csi_read_name(const char *name, bool (*is_valid)(const char *), char out[CSI_ID_SIZE],
                   struct grpc_reply *reply)
{
    for (const char *c = name; *c; c += escape_character_size(c, strlen(c))) {
        if (escape_is_control(c) && !strchr("\t\n\r", *c))
            return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "name contains a control character");
    }
    /* A name that looks like a hash is hashed too, so that two names never select one volume. */
    if (is_valid(name) && strncmp(name, HASH_PREFIX, strlen(HASH_PREFIX)) != 0)
        csi_source_id(name, out);
    else
        csi_hash(name, out);
    return csi_require(name, "name", reply);
}

bool csi_read_range(const Csi__Range *range, uint64_t *size, struct grpc_reply *reply)
{
    *size = 0;
    if (!range)
        return true;
    if (range->required_bytes < 0 || range->limit_bytes < 0)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "capacity_range has a negative size");
    if (range->limit_bytes && range->limit_bytes < range->required_bytes)
        return grpc_fail(reply, GRPC_OUT_OF_RANGE, "limit_bytes is less than required_bytes");
    *size = (uint64_t)(range->required_bytes ? range->required_bytes : range->limit_bytes);
    return true;
}

/* Adds the comma-separated @flags to *@attributes. Returns false if any of them is unknown. */
static bool add_mount_flags(const char *flags, uint64_t *attributes)
{
    bool are_known = true;
    while (*(flags += strspn(flags, ","))) {
        size_t size = strcspn(flags, ",");
        bool is_known = false;
        for (size_t i = 0; i < sizeof(mount_flags) / sizeof(*mount_flags); i++) {
            if (strncmp(mount_flags[i].name, flags, size) == 0 && !mount_flags[i].name[size]) {
                *attributes |= mount_flags[i].attribute;
                is_known = true;
            }
        }
        are_known &= is_known;
        flags += size;
    }
    return are_known;
}

uint64_t csi_mount_attributes(const char *options)
{
    uint64_t attributes = 0;
    add_mount_flags(options, &attributes);
    return attributes;
}

static bool read_mount(const Csi__Mount *mount, struct csi_access *access, struct grpc_reply *reply)
{
    /* fs_type is ignored, because orchestrators fill in a default such as ext4. */
    for (size_t i = 0; i < mount->n_mount_flags; i++) {
        if (!add_mount_flags(mount->mount_flags[i], &access->attributes)) /* it may be a secret */
            return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                             "mount option number %zu is not supported; use ro, nosuid, nodev, "
                             "noexec, noatime or nodiratime",
                             i + 1);
    }
    struct volume_options options = {0};
    struct volume_error error;
    if (*mount->volume_mount_group &&
        volume_options_set(&options, "gid", mount->volume_mount_group, &error) != VOLUME_OK)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "volume_mount_group: %s", error.message);
    access->has_group = options.has_gid;
    access->group = options.gid;
    return true;
}

bool csi_require_capability(const Csi__Capability *capability, struct grpc_reply *reply)
{
    if (!capability)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "the volume capability is missing");
    if (!capability->access_mode || !capability->mount == !capability->block)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                         "a volume capability needs an access mode and one access type");
    return true;
}

bool csi_read_capability(const Csi__Capability *capability, struct csi_access *access,
                         struct grpc_reply *reply)
{
    static const unsigned attach_flags[] = {
        [CSI__MODE__SINGLE_NODE_WRITER] = VOLUME_SINGLE,
        [CSI__MODE__SINGLE_NODE_READER_ONLY] = VOLUME_SINGLE | VOLUME_READ_ONLY,
        [CSI__MODE__MULTI_NODE_READER_ONLY] = VOLUME_READ_ONLY,
        [CSI__MODE__MULTI_NODE_SINGLE_WRITER] = VOLUME_EXCLUSIVE,
        [CSI__MODE__MULTI_NODE_MULTI_WRITER] = 0,
        [CSI__MODE__SINGLE_NODE_SINGLE_WRITER] = VOLUME_SINGLE,
        [CSI__MODE__SINGLE_NODE_MULTI_WRITER] = VOLUME_EXCLUSIVE,
    };
    *access = (struct csi_access){0};
    if (!csi_require_capability(capability, reply))
        return false;
    if (capability->block)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                         "block volumes are not supported; use a filesystem volume");
    unsigned mode = capability->access_mode->mode;
    if (mode == CSI__MODE__UNKNOWN || mode >= sizeof(attach_flags) / sizeof(*attach_flags))
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "access mode %u is not supported", mode);
    access->has_many_writers = mode == CSI__MODE__MULTI_NODE_MULTI_WRITER;
    access->attach_flags = attach_flags[mode];
    return read_mount(capability->mount, access, reply);
}

bool csi_read_parameters(Csi__Pair *const *pairs, size_t count, struct volume_options *options,
                         struct grpc_reply *reply)
{
    for (size_t i = 0; i < count; i++) {
        const char *key = pairs[i]->key;
        if (strncmp(key, METADATA_PREFIX, strlen(METADATA_PREFIX)) == 0)
            continue;
        bool is_known = strcmp(key, "owner") == 0 || strcmp(key, "uid") == 0 ||
                        strcmp(key, "gid") == 0 || strcmp(key, "mode") == 0;
        if (!options || !is_known)
            return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "unknown parameter \"%s\"; %s",
                             ESCAPED_IN_QUOTES(key),
                             options ? "use owner, uid, gid or mode" : "snapshots have none");
        struct volume_error error;
        if (volume_options_set(options, key, pairs[i]->value, &error) != VOLUME_OK)
            return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "%s", error.message);
    }
    return true;
}
