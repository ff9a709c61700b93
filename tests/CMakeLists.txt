# Each tests/<kind>/*.c becomes the program <kind>_<name>, which ctest runs under the label <kind>. The
# target tests_<kind> builds all programs of a kind. The kinds unit, scenario and model use Criterion;
# the others have their own main().
if(PAXFS_LIBFUZZER)
  # The programs of fuzz/ without their main(). To keep the build short, it compiles little more than the
  # sources that they use.
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/*.c)
  file(GLOB code CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/base/*.c ${CMAKE_SOURCE_DIR}/base/text/*.c
    ${CMAKE_SOURCE_DIR}/base/linux/mountinfo.c ${CMAKE_SOURCE_DIR}/fs/*.c
    ${CMAKE_SOURCE_DIR}/fs/store/*.c ${CMAKE_SOURCE_DIR}/fs/store/*/*.c
    ${CMAKE_SOURCE_DIR}/fs/apply/*.c ${CMAKE_SOURCE_DIR}/rpc/*.c ${CMAKE_SOURCE_DIR}/rpc/tls/*.c
    ${CMAKE_SOURCE_DIR}/state/*keyfile.c ${CMAKE_SOURCE_DIR}/state/token.c
    ${CMAKE_SOURCE_DIR}/state/config_list.c
    ${CMAKE_SOURCE_DIR}/migrate/*.c ${CMAKE_SOURCE_DIR}/migrate/*/*.c
    ${CMAKE_SOURCE_DIR}/backup/format/*.c ${CMAKE_SOURCE_DIR}/backup/salvage/*.c
    ${CMAKE_SOURCE_DIR}/state/wal/wal*.c ${CMAKE_SOURCE_DIR}/backup/read/chain.c
    ${CMAKE_SOURCE_DIR}/backup/read/whole_backup.c)
  set(unused pending repair request scrub address admin_client blocking connection
    dialling greeting join_client joining probing relay relaying resolve seats sharing strangers transport trust)
  list(JOIN unused "|" unused)
  list(FILTER code EXCLUDE REGEX "/(${unused})\\.c$")
  foreach(noun command reader state/fences state/membership state/membership_codec state/session)
    list(APPEND code ${CMAKE_SOURCE_DIR}/consensus/${noun}.c)
  endforeach()
  add_library(fuzz_support STATIC ${code} support/mutate.c support/memdisk.c support/wire.c support/keys/sample_keys.c
    support/fs_history.c support/random/reached.c support/store_fixture.c support/store_copy.c support/store_diff.c
    support/backup_files.c support/stub_copy.c support/tree_backup.c
    support/tree_snapshot_history.c)
  target_link_libraries(fuzz_support PUBLIC lmdb PkgConfig::XXHASH ${MSGPACK}
    PkgConfig::UV PkgConfig::OPENSSL Threads::Threads)
  foreach(source IN LISTS sources)
    get_filename_component(stem ${source} NAME_WE)
    add_executable(${stem} ${source})
    target_compile_definitions(${stem} PRIVATE PAXFS_LIBFUZZER)
    target_link_libraries(${stem} PRIVATE fuzz_support)
    target_link_options(${stem} PRIVATE -fsanitize=fuzzer)
    list(APPEND fuzzers ${stem})
  endforeach()
  # The other functions of config_list.c need most of state/.
  target_compile_options(fuzz_support PRIVATE -ffunction-sections)
  target_link_options(token_fuzz PRIVATE -Wl,--gc-sections,-z,start-stop-gc)
  target_sources(docker_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/volumes/docker/request.c
    ${CMAKE_SOURCE_DIR}/volumes/options.c)
  target_link_libraries(docker_fuzz PRIVATE PkgConfig::JSONC)
  add_custom_target(fuzzers DEPENDS ${fuzzers})
  foreach(stem csi/decode csi/fields csi/grpc csi/page csi/reply options)
    target_sources(csi_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/volumes/${stem}.c)
  endforeach()
  target_link_libraries(csi_fuzz PRIVATE csi_messages PkgConfig::NGHTTP2)
  return()
endif()

pkg_check_modules(CRITERION IMPORTED_TARGET criterion)
if(NOT CRITERION_FOUND)
  message(STATUS "The tests are not built because Criterion is missing; run scripts/install-deps test")
  return()
endif()

# There are many test programs, and lld links them in a third of the time.
find_program(LLD ld.lld)
if(LLD)
  add_link_options(-fuse-ld=lld)
endif()

file(GLOB_RECURSE support CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/support/*.c)
add_library(test_support STATIC ${support})
target_link_libraries(test_support PUBLIC cli node)

# The lines "PROGRAM SEED" of the file `seeds`. Its other lines name cluster tests, which contain a dot.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS seeds)
file(STRINGS seeds kept_seeds REGEX "^[a-z0-9_]+ ")

# The variable <kind>_<name>_ARGUMENTS, if set, holds the arguments of that program. The timeouts are long
# because the programs share the processors with builds and with other suites.
function(paxfs_tests kind)
  cmake_parse_arguments(ARG "CRITERION" "" "" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${kind}/*.c)
  if(kind STREQUAL unit) # its subfolders are not part of the program names
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/*.c)
  endif()
  add_custom_target(tests_${kind})
  foreach(source IN LISTS sources)
    get_filename_component(stem ${source} NAME_WE)
    set(name ${kind}_${stem})
    add_executable(${name} ${source})
    add_dependencies(tests_${kind} ${name})
    target_link_libraries(${name} PRIVATE test_support)
    if(ARG_CRITERION)
      target_link_libraries(${name} PRIVATE PkgConfig::CRITERION)
      # Optimising these takes longer than running them. Tracking Criterion's macros is slow too, but without
      # that GCC warns about the comparisons in them.
      target_compile_options(${name} PRIVATE
        "$<$<CONFIG:Debug>:-O0;$<$<C_COMPILER_ID:GNU>:-ftrack-macro-expansion=0;-Wno-sign-compare>>")
    endif()
    add_test(NAME ${name} COMMAND ${name} ${${name}_ARGUMENTS})
    set(tests ${name})
    foreach(line IN LISTS kept_seeds)
      if(line MATCHES "^${name} +([0-9]+)")
        set(seed ${CMAKE_MATCH_1})
        set(kept ${name}@${seed})
        set(arguments ${${name}_ARGUMENTS})
        list(FILTER arguments EXCLUDE REGEX "^--half") # a kept seed needs both halves
        add_test(NAME ${kept} COMMAND ${name} ${arguments})
        set_tests_properties(${kept} PROPERTIES ENVIRONMENT PAXFS_SEED=${seed})
        list(APPEND tests ${kept})
      endif()
    endforeach()
    set_tests_properties(${tests} PROPERTIES LABELS ${kind} TIMEOUT 1800
      FAIL_REGULAR_EXPRESSION "Sanitizer:|runtime error:")
  endforeach()
endfunction()

paxfs_tests(unit CRITERION)
target_link_options(unit_inode_refs PRIVATE -Wl,--wrap=pthread_mutex_lock)
if(TARGET lock_hooks)
  target_link_libraries(unit_lock_order PRIVATE lock_hooks)
endif()
target_link_options(unit_fetches PRIVATE -Wl,--wrap=queue_take_one_wait)
target_link_options(unit_full_disk PRIVATE -Wl,--wrap=mdb_txn_commit)
target_link_options(unit_free_pages PRIVATE -Wl,--wrap=mdb_txn_commit,--wrap=mdb_reader_list,--wrap=mdb_put)
target_link_options(unit_snapshot PRIVATE -Wl,--wrap=mdb_cursor_get)
target_link_options(unit_reader_slot PRIVATE -Wl,--wrap=mdb_txn_id)
target_link_options(unit_permit PRIVATE -Wl,--wrap=clock_now_ns,--wrap=host_submit,--wrap=admin_reply_error
  -Wl,--wrap=admin_reply_failure)
target_link_options(unit_transport PRIVATE -Wl,--wrap=clock_now_ns)
target_link_options(unit_trust PRIVATE -Wl,--wrap=clock_now_ns)
target_link_options(unit_old_logs PRIVATE -Wl,--wrap=old_rule_applies)
target_compile_definitions(unit_old_logs PRIVATE OLD_LOGS_DIR="${CMAKE_CURRENT_SOURCE_DIR}/compat/rules")
target_sources(unit_stale_rule PRIVATE differential/stale_rule.c)
paxfs_tests(scenario CRITERION)
# Most of these repeat a fault at every byte or step. They start first, and the suites KIND-short omit them.
set(long unit_codec unit_diff unit_frontend_mount unit_open_pages unit_pages unit_recover unit_snapshot
  unit_store_import unit_stub_transfer unit_transport scenario_join scenario_mix scenario_slow_leader)
set_tests_properties(${long} PROPERTIES COST 100)
set_property(TEST ${long} APPEND PROPERTY LABELS long)
# scripts/suite skips these if it cannot mount, or cannot act as other users.
set(as_other_users unit_frontend_cache unit_frontend_mount unit_frontend_pseudo unit_mountpoint unit_rights)
set_property(TEST ${as_other_users} unit_fstab APPEND PROPERTY LABELS needs-users)
set_property(TEST ${as_other_users} unit_browse unit_delivery unit_dropper unit_frontend_lock unit_frontend_pause
  unit_frontend_syncfs unit_frontend_writebehind unit_host_memory APPEND PROPERTY LABELS needs-mount)
paxfs_tests(model CRITERION)
# The simulated host has its own clock, and can fail or be killed at any commit.
target_link_options(model_writebehind PRIVATE -Wl,--wrap=clock_now_ns,--wrap=mdb_txn_commit)
if("address" IN_LIST PAXFS_SANITIZE) # the default number of histories would take too long
  set(sim_sim_ARGUMENTS --seconds 60)
else() # one half for each core
  set(sim_sim_ARGUMENTS --half=1)
  add_test(NAME sim_sim_second_half COMMAND sim_sim --half 2)
  set_tests_properties(sim_sim_second_half PROPERTIES LABELS sim TIMEOUT 1800 COST 100)
endif()
paxfs_tests(sim)
set_tests_properties(sim_sim PROPERTIES COST 100) # the longest tests start first
add_test(NAME sim_found COMMAND sim_sim --found)
set_tests_properties(sim_found PROPERTIES LABELS sim-found TIMEOUT 1800)
paxfs_tests(crash)
# The recorder replaces the libc functions that write to a disk, so no other program may link it.
target_sources(crash_node_crash PRIVATE crash/recorder/recorder.c)
paxfs_tests(fuzz)
target_link_libraries(fuzz_docker_fuzz PRIVATE docker)
paxfs_tests(threads)
target_link_libraries(fuzz_csi_fuzz PRIVATE csi)

# A migration applies commands and reads formats below the floor. The suite `oldest-levels` repeats their tests there.
file(GLOB oldest CONFIGURE_DEPENDS unit/apply/*.c unit/store/*.c)
list(TRANSFORM oldest REPLACE "^.*/(.+)\\.c$" "unit_\\1")
list(REMOVE_ITEM oldest unit_rights) # it tests the mount
set_property(TEST ${oldest} unit_claims unit_restore unit_stripped unit_stub_transfer unit_stubs model_fs_ahead
  model_fs_apply model_locks_ahead model_quotas model_salvage model_tree_delta model_tree_snapshots crash_node_crash
  crash_store_crash fuzz_diff_fuzz fuzz_salvage_fuzz fuzz_snapshot_fuzz fuzz_stubs_fuzz fuzz_tree_backup_fuzz
  APPEND PROPERTY LABELS oldest-levels)

# The consensus core with small tables, which keep each explored state small.
add_custom_target(tests_exhaust)
file(GLOB explorers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/exhaust/*.c)
file(GLOB core CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/consensus/*.c
  ${CMAKE_SOURCE_DIR}/consensus/*/*.c)
foreach(source IN LISTS explorers)
  get_filename_component(stem ${source} NAME_WE)
  set(name exhaust_${stem})
  add_executable(${name} ${source} ${core})
  add_dependencies(tests_exhaust ${name})
  target_compile_definitions(${name} PRIVATE WINDOW=2 SLOTS_HELD_MAX=8 ENTRIES_MAX=4 SUBMITS_MAX=4
    SESSION_OPEN_MAX=4 INTAKE_MAX=8)
  target_link_libraries(${name} PRIVATE base migrate)
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES LABELS exhaust TIMEOUT 1800
    FAIL_REGULAR_EXPRESSION "Sanitizer:|runtime error:")
endforeach()

# The model of claims: every history is correct with all rules, and each rule has a history that fails
# without it.
foreach(what "exhaust --alive" mutants)
  separate_arguments(arguments UNIX_COMMAND ${what})
  list(GET arguments 0 stem)
  add_test(NAME exhaust_claims_${stem} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/model/claims.py ${arguments})
  set_tests_properties(exhaust_claims_${stem} PROPERTIES LABELS exhaust TIMEOUT 1800)
endforeach()
# The same two checks for the models of exclusive quotas, the kernel cache and settling.
foreach(model ownership kernel settling)
  foreach(what exhaust mutants)
    add_test(NAME exhaust_${model}_${what} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/model/${model}.py ${what})
    set_tests_properties(exhaust_${model}_${what} PROPERTIES LABELS exhaust TIMEOUT 1800)
  endforeach()
endforeach()

# Each structure/*.py checks a property of the source tree. It receives the build folder as an argument.
file(GLOB checks CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/structure/*.py)
foreach(check IN LISTS checks)
  get_filename_component(stem ${check} NAME_WE)
  add_test(NAME structure_${stem} COMMAND ${check} ${CMAKE_BINARY_DIR})
  set_tests_properties(structure_${stem} PROPERTIES LABELS structure)
endforeach()
# The generator preprocesses files that include lmdb.h.
set_tests_properties(structure_reference PROPERTIES ENVIRONMENT "CPATH=${PAXFS_LMDB_SOURCE_DIR}")
# Fails if a name in cluster/selections matches no test.
file(GLOB selections CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/cluster/selections
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster/selections/*)
foreach(selection IN LISTS selections)
  add_test(NAME structure_selection_${selection}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cluster/run --list --only ${selection})
  set_tests_properties(structure_selection_${selection} PROPERTIES LABELS structure)
endforeach()

# Cluster tests use this tool to change the store of one host.
add_executable(store_edit tools/store_edit.c)
target_link_libraries(store_edit PRIVATE apply)

# Attaches volumes, as the container services do.
add_executable(volume_user tools/volume_user.c)
target_link_libraries(volume_user PRIVATE volumes)

# A disk that loses its unflushed writes at a power cut.
add_executable(volatile_disk tools/volatile_disk.c)
target_link_libraries(volatile_disk PRIVATE PkgConfig::FUSE3)

# The programs of a made-up next version, in a separate folder, for tests of rolling upgrades.
add_executable(next_paxfsd ${CMAKE_SOURCE_DIR}/node/main.c compat/next_level.c)
target_link_libraries(next_paxfsd PRIVATE node)
foreach(wrapped fs_command_encode fs_command_decode membership_encode membership_decode)
  target_link_options(next_paxfsd PRIVATE -Wl,--wrap=${wrapped})
endforeach()
set_target_properties(next_paxfsd PROPERTIES OUTPUT_NAME paxfsd
  RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/next)
add_custom_command(TARGET next_paxfsd POST_BUILD
  COMMAND ${CMAKE_COMMAND} -E copy $<TARGET_FILE:paxfs> $<TARGET_FILE:mount.paxfs> $<TARGET_FILE:paxfs-holder>
    ${CMAKE_BINARY_DIR}/next)
add_dependencies(next_paxfsd paxfs mount.paxfs paxfs-holder)

# The programs that cluster tests run beside those of scripts/build.
add_custom_target(cluster_tools DEPENDS volume_user store_edit volatile_disk next_paxfsd)
foreach(program coherence differential fsx looks races)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${program}/*.c)
  add_executable(${program} ${sources} support/random/reached.c)
  add_dependencies(cluster_tools ${program})
  target_include_directories(${program} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  target_link_libraries(${program} PRIVATE base Threads::Threads PkgConfig::XXHASH)
endforeach()
