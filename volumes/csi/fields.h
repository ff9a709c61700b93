/* volumes/csi/fields.h: translates the fields of CSI requests into the terms of the volume layer.
 * Pure. A function with a reply returns true, or false with an error in the reply. */
#ifndef VOLUMES_CSI_FIELDS_H
#define VOLUMES_CSI_FIELDS_H

#include "volumes/csi/decode.h"
#include "volumes/volume.h"

enum { CSI_ID_SIZE = CSI_STRING_MAX + 1 };

/* Fails if the required @field is empty. */
bool csi_require(const char *value, const char *field, struct grpc_reply *reply);

/* Writes a short, valid name of a volume or snapshot that stands for any @text. */
void csi_hash(const char *text, char out[CSI_ID_SIZE]);
/* CSI allows almost any name. It is used as it is if @is_valid accepts it, and otherwise hashed. */
bool csi_read_name(const char *name, bool (*is_valid)(const char *), char out[CSI_ID_SIZE],
                   struct grpc_reply *reply);
/* The ID of "VOLUME" or "VOLUME@SNAPSHOT" is that text, or its hash if it is too long. */
void csi_source_id(const char *source, char out[CSI_ID_SIZE]);

/* Sets *@size to the size that @range asks for, or to 0 for any size. @range may be NULL. */
bool csi_read_range(const Csi__Range *range, uint64_t *size, struct grpc_reply *reply);

struct csi_access {
    bool has_many_writers; /* on several hosts */
    unsigned attach_flags; /* enum volume_attach_flag */
    uint64_t attributes;   /* MOUNT_ATTR_* */
    bool has_group;
    uint32_t group; /* the fsGroup of a pod */
};

/* Checks only that the required fields of the capability are present. */
bool csi_require_capability(const Csi__Capability *capability, struct grpc_reply *reply);
/* Also fails if paxfs does not support the capability. */
bool csi_read_capability(const Csi__Capability *capability, struct csi_access *access,
                         struct grpc_reply *reply);
/* The MOUNT_ATTR_* flags that the options of an existing mount contain. */
uint64_t csi_mount_attributes(const char *options);

/* Reads the parameters of a volume into @options. A snapshot has none, and passes NULL. */
bool csi_read_parameters(Csi__Pair *const *pairs, size_t count, struct volume_options *options,
                         struct grpc_reply *reply);

#endif
