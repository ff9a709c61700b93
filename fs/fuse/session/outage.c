#include "fs/fuse/session/outage.h"

static void on_probe(struct request *request, int error, struct store_reader *reader)
{
    (void)reader;
    struct frontend *f = container_of(request, struct frontend, outage.probe);
    if (error == 0)
        atomic_store(&f->outage.has_reply, true);
    atomic_store(&f->outage.is_probing, false);
    frontend_unref(f);
}

bool outage_probe(struct frontend *f, uint64_t now_ns)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct outage_probe *s = &f->outage;
    bool has_lease = backend->read_may_begin(backend->context);
    bool is_probing = atomic_load(&s->is_probing);
    if (has_lease || !is_probing)
        atomic_store(&s->since_ns, now_ns);
    if (!has_lease && !is_probing) {
        atomic_store(&s->is_probing, true);
        s->probe = (struct request){.run = on_probe};
        frontend_ref(f);
        backend->wait(backend->context, &s->probe, WAIT_READ_INDEX);
    }
    return has_lease;
}

bool outage_take_reply(struct frontend *f)
{
    return atomic_exchange(&f->outage.has_reply, false);
}

void outage_stop(struct frontend *f)
{
    if (atomic_load(&f->outage.is_probing))
        f->config.backend.cancel(f->config.backend.context, &f->outage.probe);
}
