# Microbenchmarks: each bench/*.c is one program. They are built only on request, as in `ninja core_bench`.
if(TARGET test_support)
  file(GLOB benches CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
  foreach(source IN LISTS benches)
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} EXCLUDE_FROM_ALL ${source})
    target_link_libraries(${name} PRIVATE test_support)
  endforeach()
  add_dependencies(cluster_tools fill) # for the test of bench/large

  # A daemon that generates its own load, in a folder with copies of the other programs.
  add_executable(flood_paxfsd EXCLUDE_FROM_ALL ${CMAKE_SOURCE_DIR}/node/main.c flood/flood.c)
  target_link_libraries(flood_paxfsd PRIVATE node)
  target_link_options(flood_paxfsd PRIVATE -Wl,--wrap=clients_init)
  set_target_properties(flood_paxfsd PROPERTIES OUTPUT_NAME paxfsd
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/flood)
  add_custom_command(TARGET flood_paxfsd POST_BUILD COMMAND ${CMAKE_COMMAND} -E copy
    $<TARGET_FILE:paxfs> $<TARGET_FILE:mount.paxfs> $<TARGET_FILE:paxfs-holder> ${CMAKE_BINARY_DIR}/flood)
  add_dependencies(flood_paxfsd paxfs mount.paxfs paxfs-holder)

  target_link_options(core_bench PRIVATE -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc)
endif()
