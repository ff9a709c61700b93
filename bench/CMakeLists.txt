# Microbenchmarks: each bench/*.c is one program. They are built only on request, as in `ninja stub_bench`.
if(TARGET test_support)
  file(GLOB benches CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
  foreach(source IN LISTS benches)
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} EXCLUDE_FROM_ALL ${source})
    target_link_libraries(${name} PRIVATE test_support)
  endforeach()
  add_dependencies(cluster_tools fill) # for the test of bench/large
endif()
