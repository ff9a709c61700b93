/* base/scoped_lock.h: a mutex that is released on every return from a function. */
#ifndef BASE_SCOPED_LOCK_H
#define BASE_SCOPED_LOCK_H

#include <pthread.h>

static inline void scoped_unlock(pthread_mutex_t **lock)
{
    pthread_mutex_unlock(*lock);
}

/* Holds the mutex @object->lock until the function returns. Not for use in an inner block. */
#define LOCK_UNTIL_RETURN(object)                                                                  \
    pthread_mutex_t *scoped_lock __attribute__((cleanup(scoped_unlock))) = &(object)->lock;        \
    pthread_mutex_lock(scoped_lock)

#endif
