#include "fs/fuse/cache/old_pages.h"

#include "base/assert.h"

bool old_pages_lack(const struct old_pages *p, const struct fs_attr *attr)
{
    if (p->age == AGE_AS_REPORTED)
        return attr->size != p->size || attr->mtime_ns != p->mtime_ns;
    return p->age != AGE_NO_PAGES;
}

bool old_pages_exist(const struct old_pages *p)
{
    return p->age != AGE_NO_PAGES || p->is_dropping;
}

bool old_pages_have_own_changes(const struct old_pages *p, const struct fs_attr *attr,
                                uint64_t announced_slot)
{
    if (p->age == AGE_STALE || p->is_dropping || p->undropped > 0)
        return false;
    return p->own_ctime_ns != 0 && attr->mtime_ns == p->own_mtime_ns &&
           p->own_slot <= announced_slot;
}

static void age_to(struct old_pages *p, enum page_age age)
{
    if (p->age != AGE_NO_PAGES && p->age < age)
        p->age = age;
}

void old_pages_on_fill(struct old_pages *p)
{
    if (p->age == AGE_NO_PAGES) {
        ASSERT(p->mapped_size == 0);
        p->age = AGE_AS_REPORTED;
    }
}

void old_pages_on_fault(struct old_pages *p, uint64_t size)
{
    old_pages_on_fill(p);
    p->mapped_size += size;
}

void old_pages_on_unmapped(struct old_pages *p)
{
    p->mapped_size = 0;
}

void old_pages_on_evicted(struct old_pages *p)
{
    p->age = AGE_NO_PAGES;
    p->mapped_size = 0;
}

void old_pages_on_change(struct old_pages *p)
{
    age_to(p, AGE_STALE);
}

void old_pages_on_current(struct old_pages *p, const struct fs_attr *attr)
{
    p->size = attr->size;
    p->mtime_ns = attr->mtime_ns;
}

void old_pages_on_accepted(struct old_pages *p, const struct fs_attr *attr)
{
    if (attr->mtime_ns == p->own_mtime_ns)
        p->own_ctime_ns = 0;
}

void old_pages_on_own_change(struct old_pages *p, const struct fs_attr *attr, uint64_t slot)
{
    p->own_mtime_ns = attr->mtime_ns;
    p->own_ctime_ns = attr->ctime_ns;
    p->own_slot = slot;
}

void old_pages_begin_write(struct old_pages *p)
{
    ASSERT(old_pages_exist(p));
    age_to(p, AGE_WRITTEN);
    p->undropped++;
}

void old_pages_end_write(struct old_pages *p, bool is_dropped)
{
    ASSERT(p->undropped > 0);
    p->undropped--;
    if (!is_dropped)
        old_pages_on_change(p);
}

void old_pages_begin_drop(struct old_pages *p)
{
    ASSERT(p->age != AGE_NO_PAGES);
    ASSERT(!p->is_dropping);
    old_pages_on_evicted(p);
    p->is_dropping = true;
}

void old_pages_end_drop(struct old_pages *p)
{
    p->is_dropping = false;
}
