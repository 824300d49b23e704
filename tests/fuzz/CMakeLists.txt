# libFuzzer targets of the parsers that are ours (clang only, with STEPCAST_FUZZ): tools/fuzz builds and runs them. The
# parsers are compiled once more, alone and instrumented.
set(instrumented -O1 -g -fsanitize=address,undefined -fno-sanitize-recover=all)

# Files of sim/ by patterns, and the libraries that they need.
function(fuzzed_library name)
  cmake_parse_arguments(library "" "" "FILES;LIBRARIES" ${ARGN})
  list(TRANSFORM library_FILES PREPEND ${PROJECT_SOURCE_DIR}/sim/)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${library_FILES})
  add_library(fuzzed_${name} STATIC EXCLUDE_FROM_ALL ${sources})
  set_target_properties(fuzzed_${name} PROPERTIES UNITY_BUILD OFF)
  target_include_directories(fuzzed_${name} PUBLIC ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/embedded)
  target_link_libraries(fuzzed_${name} PUBLIC ${library_LIBRARIES})
  target_compile_options(fuzzed_${name} PRIVATE ${instrumented} -fsanitize=fuzzer-no-link)
  target_compile_definitions(fuzzed_${name} PRIVATE STEPCAST_VERSION="${PROJECT_VERSION}")
endfunction()
fuzzed_library(base FILES base/*.cpp LIBRARIES nlohmann_json::nlohmann_json ZLIB::ZLIB LibArchive::LibArchive PkgConfig::FMT)
fuzzed_library(calibration FILES apps/fit/calibration/log_lines.cpp apps/fit/calibration/nccl_tests*.cpp network/bench/bench_ops.cpp
               LIBRARIES fuzzed_base)
fuzzed_library(topologies FILES topology/*.cpp apps/interop/topologies/bounded_xml.cpp apps/interop/topologies/n*.cpp
                                apps/interop/topologies/topology_text.cpp
               LIBRARIES fuzzed_base PkgConfig::PUGIXML)
fuzzed_library(kineto FILES apps/interop/kineto/*.cpp compute/*.cpp apps/judge/diagnosis/traced_run.cpp
                            apps/judge/diagnosis/what_if.cpp
               LIBRARIES fuzzed_base)
fuzzed_library(capture FILES capture/*.cpp memory/caching_allocator.cpp LIBRARIES fuzzed_base stepcast_workload)
# The importers are instrumented, and the modules that check their scenarios are not.
fuzzed_library(frameworks FILES apps/interop/settings/*.cpp apps/interop/shell/*.cpp apps/interop/importers/*.cpp
               LIBRARIES fuzzed_base stepcast_predict PkgConfig::YAML PkgConfig::TOML)
# The files of these two can be compiled as one.
set_target_properties(fuzzed_base fuzzed_frameworks PROPERTIES UNITY_BUILD ON)

foreach(parser json:base quantity:base table:base log:calibration matrix:topologies xml:topologies trace:kineto
               script:frameworks configuration:frameworks training_log:frameworks record:capture)
  string(REPLACE ":" ";" pair ${parser})
  list(GET pair 0 name)
  list(GET pair 1 library)
  add_executable(fuzz_${name} EXCLUDE_FROM_ALL ${name}_fuzz.cpp)
  target_link_libraries(fuzz_${name} PRIVATE fuzzed_${library})
  target_compile_options(fuzz_${name} PRIVATE ${instrumented} -fsanitize=fuzzer)
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer,address,undefined)
  target_compile_definitions(fuzz_${name} PRIVATE STEPCAST_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
endforeach()
