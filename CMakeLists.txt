cmake_minimum_required(VERSION 3.25)
project(stepcast VERSION 0.1.0 LANGUAGES CXX)

# A project that embeds stepcast wants its library and program.
option(STEPCAST_TESTS "build the tests" ${PROJECT_IS_TOP_LEVEL})
option(STEPCAST_BENCHMARKS "build the benchmarks where Google Benchmark is found" ${PROJECT_IS_TOP_LEVEL})
set(STEPCAST_SANITIZE OFF CACHE STRING "ON: address and undefined-behaviour sanitizers; thread: data races")
option(STEPCAST_FUZZ "libFuzzer targets of the parsers, with clang (tools/fuzz)" OFF)
option(STEPCAST_KERNELS "kernels that run: stepcast live, profile and collective --live"
       ${PROJECT_IS_TOP_LEVEL})
option(STEPCAST_MPI "ranks over several nodes, where MPI is found" ON)
option(STEPCAST_ONEDNN "convolutions and bf16 products of cores by oneDNN, where it is found" ON)
if(STEPCAST_KERNELS)
  include(kernels/cuda.cmake)
endif()

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

# In a unity build a room is one file: all of it compiles in half the time, a change to it takes several times as long.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
if(NOT PROJECT_IS_TOP_LEVEL)
  set(CMAKE_UNITY_BUILD ON)
endif()

# -ffp-contract=off: the same bits with and without fused multiply-add.
set(warnings -Wall -Wextra -Wswitch)
if(PROJECT_IS_TOP_LEVEL)
  list(APPEND warnings -Werror)
endif()
add_compile_options("$<$<COMPILE_LANGUAGE:CXX>:${warnings};-ffp-contract=off>")
# gcc's plain -Wshadow counts enumerators of enum classes as shadowing; clang's does not.
add_compile_options($<$<COMPILE_LANGUAGE:CXX>:$<IF:$<CXX_COMPILER_ID:GNU>,-Wshadow=local,-Wshadow>>)
# gcc 12 sees overlapping memory in `"literal" + std::string` (GCC bug 105651); there is none.
add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-restrict>)
# The host half of a CUDA source has the warnings of the rest.
list(JOIN warnings "," host_warnings)
add_compile_options("$<$<COMPILE_LANGUAGE:CUDA>:-Xcompiler=${host_warnings};-Werror=all-warnings>")
# A unity build includes sources, and gcc takes what their unnamed namespaces hold for parts of a header.
if(CMAKE_UNITY_BUILD)
  add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-subobject-linkage>)
  # gcc spends a tenth of such a file's time on collecting its own garbage, unless it may take half a gigabyte first.
  add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:--param=ggc-min-heapsize=524288>)
endif()
# What is shipped holds no path of the machine that built it. (Caches of compilers have a way of their own, and
# each folder would compile anew for the option.)
if(NOT CMAKE_CXX_COMPILER_LAUNCHER)
  add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=>)
endif()
if(STEPCAST_SANITIZE)
  set(sanitizers address,undefined)
  if(STEPCAST_SANITIZE STREQUAL "thread")
    set(sanitizers thread)
    add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-tsan>) # SimGrid's headers have fences
  endif()
  add_compile_options("$<$<COMPILE_LANGUAGE:CXX>:-fsanitize=${sanitizers};-fno-sanitize-recover=all;-fno-omit-frame-pointer>")
  add_link_options(-fsanitize=${sanitizers})
endif()

# Links ten times as fast, where it is installed.
include(CheckLinkerFlag)
check_linker_flag(CXX -fuse-ld=mold STEPCAST_HAS_MOLD)
if(STEPCAST_HAS_MOLD)
  add_link_options($<$<LINK_LANGUAGE:CXX>:-fuse-ld=mold>)
endif()

find_package(PkgConfig REQUIRED)
pkg_check_modules(SIMGRID REQUIRED IMPORTED_TARGET simgrid)
find_package(Boost 1.74 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(Eigen3 REQUIRED)
find_package(ZLIB REQUIRED)
pkg_check_modules(PUGIXML REQUIRED IMPORTED_TARGET pugixml)
find_package(Threads REQUIRED)
pkg_check_modules(SQLITE IMPORTED_TARGET sqlite3)
pkg_check_modules(YAML IMPORTED_TARGET yaml-cpp)
pkg_check_modules(TOML IMPORTED_TARGET tomlplusplus)

# A third of the time that a file takes is spent in standard headers: they are read once. Not for a compiler's
# cache, which would read the result for each file anew, and finds nothing that another folder has compiled.
file(CONFIGURE OUTPUT headers.cpp CONTENT "// A target needs a source file.\n")
add_library(stepcast_headers OBJECT ${PROJECT_BINARY_DIR}/headers.cpp)
target_precompile_headers(
  stepcast_headers PRIVATE <algorithm> <array> <cmath> <cstdint> <cstdio> <filesystem> <functional> <limits> <map>
  <memory> <numeric> <optional> <ranges> <set> <span> <string> <string_view> <utility> <variant> <vector>)
# For targets with the compile options of stepcast_headers.
function(stepcast_precompiled)
  foreach(target ${ARGN})
    if(TARGET ${target} AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
      target_precompile_headers(${target} REUSE_FROM stepcast_headers)
      # gcc 12 sees too little memory in `"literal" + std::string` of precompiled headers; there is enough.
      target_compile_options(
        ${target} PRIVATE
        "$<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds;-Wno-stringop-overflow;-Wno-stringop-overread>")
    endif()
  endforeach()
endfunction()

# What the time of a long simulation is spent in. Where compiling has to be quick (a unity build without tests), the
# other rooms, which run once per process, do with fewer optimisations.
set(rooms_that_simulate collective topology program lowering memory cost network engine)
function(stepcast_optimised name)
  if(CMAKE_UNITY_BUILD AND NOT STEPCAST_TESTS)
    target_compile_options(
      stepcast_${name} PRIVATE "$<$<CONFIG:Release>:$<IF:$<IN_LIST:${name},${rooms_that_simulate}>,-O2,-Og>>")
  endif()
endfunction()

# A room is a folder of sim/ and one target. It links, and so may include, only the rooms named here;
# tests/house/arrows_test.cpp compares the #include lines with this picture.
function(stepcast_room name)
  cmake_parse_arguments(room "" "" "LIBRARIES" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/sim/${name}/*.cpp)
  list(TRANSFORM room_UNPARSED_ARGUMENTS PREPEND stepcast_ OUTPUT_VARIABLE rooms)
  if(sources)
    add_library(stepcast_${name} STATIC ${sources})
    target_include_directories(stepcast_${name} PUBLIC ${PROJECT_SOURCE_DIR})
    target_link_libraries(stepcast_${name} PUBLIC ${rooms} PRIVATE ${room_LIBRARIES})
    stepcast_precompiled(stepcast_${name})
    stepcast_optimised(${name})
  else()
    add_library(stepcast_${name} INTERFACE)
    target_include_directories(stepcast_${name} INTERFACE ${PROJECT_SOURCE_DIR})
    target_link_libraries(stepcast_${name} INTERFACE ${rooms})
  endif()
endfunction()

stepcast_room(base LIBRARIES nlohmann_json::nlohmann_json ZLIB::ZLIB)
set_source_files_properties(sim/base/version.cpp PROPERTIES COMPILE_DEFINITIONS
                                                            STEPCAST_VERSION="${PROJECT_VERSION}")
stepcast_room(compute base)
stepcast_room(collective base)
stepcast_room(topology base)
stepcast_room(drawing base topology)
stepcast_room(exchange base topology LIBRARIES PkgConfig::PUGIXML)
stepcast_room(model base compute collective)
stepcast_room(plan base model topology)
stepcast_room(program base compute collective)
stepcast_room(lowering model plan program)
stepcast_room(memory program)
stepcast_room(cost base compute collective topology)
stepcast_room(trace program)
stepcast_room(network topology collective cost LIBRARIES PkgConfig::SIMGRID)
stepcast_room(engine network program trace)
stepcast_room(run base)
stepcast_room(scenario model topology plan lowering memory cost run)
stepcast_room(report trace memory engine scenario)
# The front door: sim/stepcast.h.
add_library(stepcast_front STATIC sim/stepcast.cpp)
target_include_directories(stepcast_front PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(stepcast_front PUBLIC stepcast_scenario stepcast_lowering stepcast_report)
stepcast_precompiled(stepcast_front)
stepcast_optimised(front)
stepcast_room(ledger front LIBRARIES Eigen3::Eigen)
# It is twice as large as any other room; in halves it keeps two cores busy.
set_target_properties(stepcast_ledger PROPERTIES UNITY_BUILD_BATCH_SIZE 20)
stepcast_room(stragglers front)
stepcast_room(chakra front)
stepcast_room(search front)
# Tables of prices are read as those of measurements are.
stepcast_room(offers search ledger)
stepcast_room(frameworks search)
foreach(format YAML TOML)
  if(${format}_FOUND)
    target_link_libraries(stepcast_frameworks PRIVATE PkgConfig::${format})
    target_compile_definitions(stepcast_frameworks PRIVATE STEPCAST_HAS_${format})
  else()
    message(STATUS "configurations in ${format} can't be imported; libyaml-cpp-dev and libtomlplusplus-dev read them")
  endif()
endforeach()
stepcast_room(pages drawing search)
stepcast_room(study search ledger)
if(SQLITE_FOUND)
  target_link_libraries(stepcast_study PRIVATE PkgConfig::SQLITE)
  target_compile_definitions(stepcast_study PRIVATE STEPCAST_HAS_SQLITE)
else()
  message(STATUS "without SQLite (libsqlite3-dev) the answers of a study can't be kept: search --store")
endif()
if(STEPCAST_KERNELS)
  add_subdirectory(kernels)
endif()

file(GLOB cli_sources CONFIGURE_DEPENDS tools/cli/*.cpp)
if(TARGET stepcast_live)
  list(FILTER cli_sources EXCLUDE REGEX "/without_kernels\\.cpp$")
else()
  # What runs kernels is named after its command.
  list(FILTER cli_sources EXCLUDE REGEX "/(live|profile|collective_live)[a-z_]*\\.cpp$")
endif()
if(cli_sources)
  add_executable(stepcast ${cli_sources})
  if(TARGET stepcast_mpi)
    # Before SimGrid's library: kernels/CMakeLists.txt says why.
    target_link_libraries(stepcast PRIVATE MPI::MPI_CXX stepcast_mpi)
    target_compile_definitions(stepcast PRIVATE STEPCAST_HAS_MPI)
  endif()
  target_link_libraries(stepcast PRIVATE stepcast_drawing stepcast_exchange stepcast_ledger
                        stepcast_offers stepcast_frameworks stepcast_pages stepcast_stragglers
                        stepcast_study stepcast_chakra)
  if(TARGET stepcast_live)
    target_link_libraries(stepcast PRIVATE stepcast_training stepcast_compare stepcast_profiler
                                           stepcast_gpu_profiler)
  endif()
  target_compile_definitions(stepcast PRIVATE STEPCAST_VERSION="${PROJECT_VERSION}")
  # The part for GPUs is loaded, and uses functions of the program (kernels/live/gpu_module.h).
  set_target_properties(stepcast PROPERTIES ENABLE_EXPORTS ON)
  if(TARGET stepcast_onednn_module)
    add_dependencies(stepcast stepcast_onednn_module)
  endif()
  if(TARGET stepcast_cuda_module)
    add_dependencies(stepcast stepcast_cuda_module)
  endif()
  stepcast_precompiled(stepcast)
  # What is compiled here runs once per process.
  target_compile_options(stepcast PRIVATE $<$<CONFIG:Release>:-Og>)
endif()

include(tools/package/install.cmake)
# Programs look for the shipped files from their own place upwards.
cmake_path(IS_PREFIX PROJECT_SOURCE_DIR "${CMAKE_BINARY_DIR}" NORMALIZE builds_inside)
if(NOT builds_inside)
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/share)
  file(CREATE_LINK ${PROJECT_SOURCE_DIR} ${CMAKE_BINARY_DIR}/share/stepcast SYMBOLIC)
endif()

if(STEPCAST_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
if(STEPCAST_FUZZ)
  add_subdirectory(tests/fuzz)
endif()
