# A program that links this library checks the order of its locks (base/lock_order.h).
add_library(lock_hooks OBJECT lock_hooks.c)
target_link_libraries(lock_hooks PUBLIC base)
foreach(call mutex_lock mutex_trylock mutex_unlock mutex_destroy
             rwlock_rdlock rwlock_timedwrlock rwlock_unlock)
  target_link_options(lock_hooks INTERFACE -Wl,--wrap=pthread_${call})
endforeach()

if("thread" IN_LIST PAXFS_SANITIZE)
  add_library(tsan_hooks OBJECT tsan_hooks.c)
endif()
