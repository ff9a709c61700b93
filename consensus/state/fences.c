#include "consensus/state/fences.h"

#include <string.h>

#include "base/debug_assert.h"

/* Removing an entry must end exactly one fence, and the decoder accepts no other list. */
static bool are_disjoint(const struct fences *f)
{
    for (uint16_t i = 0; i < f->count; i++) {
        for (uint16_t k = 0; k < f->count; k++) {
            if (i != k && fence_covers(f->services[i], f->services[k]))
                return false;
        }
    }
    return true;
}

bool fences_exist(const struct fences *f)
{
    return f->is_host_fenced || f->needs_mount || f->count > 0;
}

bool fence_covers(uint16_t fenced, uint16_t owner)
{
    return fenced == SERVICE_ANY || fenced == owner;
}

bool fences_cover(const struct fences *f, uint16_t owner)
{
    for (uint16_t i = 0; i < f->count; i++) {
        if (fence_covers(f->services[i], owner))
            return true;
    }
    return false;
}

bool fences_refuse(const struct fences *f, uint16_t service)
{
    if (f->is_host_fenced || f->needs_mount)
        return true;
    return service == SERVICE_ANY ? f->count > 0 : fences_cover(f, service);
}

bool fences_add(struct fences *f, uint16_t service)
{
    if (fences_cover(f, service))
        return false;
    if (service == SERVICE_ANY || f->count == FENCED_SERVICES_MAX) {
        memset(f->services, 0, sizeof f->services);
        f->count = 0;
        service = SERVICE_ANY;
    }
    f->services[f->count++] = service;
    DEBUG_ASSERT(are_disjoint(f));
    return true;
}

bool fences_remove(struct fences *f, uint16_t service)
{
    for (uint16_t i = 0; i < f->count; i++) {
        if (f->services[i] != service)
            continue;
        f->count--;
        memmove(&f->services[i], &f->services[i + 1], (size_t)(f->count - i) * sizeof service);
        f->services[f->count] = 0;
        DEBUG_ASSERT(!fences_cover(f, service));
        return true;
    }
    return false;
}
