# One executable per folder of tests: tests/<module>/*_test.cpp.
find_package(GTest REQUIRED)
# CMake's unity build would mix the helpers of different test files; support/join_tests.cmake keeps them apart.
set(join_tests ${CMAKE_UNITY_BUILD})
set(CMAKE_UNITY_BUILD OFF)
include(GoogleTest)

# Building the tests takes longer than running them, and tests are not timed: so they are compiled
# without optimisations (what they test is not), and GoogleTest's headers are read once.
set(test_options -O0)
add_library(stepcast_test_headers OBJECT support/headers.cpp)
target_link_libraries(stepcast_test_headers PRIVATE GTest::gtest)
target_compile_options(stepcast_test_headers PRIVATE ${test_options})
target_precompile_headers(stepcast_test_headers PRIVATE <gtest/gtest.h> ${standard_headers})

# The linker keeps the first copy of an inline function or template, and a test's unoptimized copies would halve the speed of
# the libraries. Unlike GNU ld, mold accepts libraries before the objects that need them.
set(usual_link_rule "${CMAKE_CXX_LINK_EXECUTABLE}")
if(STEPCAST_HAS_MOLD)
  string(REPLACE "<OBJECTS> -o <TARGET> <LINK_LIBRARIES>" "<LINK_LIBRARIES> <OBJECTS> -o <TARGET>"
         CMAKE_CXX_LINK_EXECUTABLE "${CMAKE_CXX_LINK_EXECUTABLE}")
endif()
# For the same reason, the library with the optimized units is named first.
if(joins_modules)
  set(hot_library stepcast_simulator)
endif()

# Every test has a time limit, in seconds. It ends a hang, and is far above any test's time on a busy machine.
set(time_limit 900)
if(STEPCAST_SANITIZE)
  set(time_limit 3600)
endif()

# Steps are measured in these tests, which nothing else may disturb.
set(alone_cli "LiveDevice.Steps*:*/EveryLiveScenario.IsComparedAndProfiled/*")
set(alone_mpi "LiveGpusUnderMpi.AComparison*")

# Builds the *_test.cpp files of a folder into the executable `target`, linked with the remaining arguments.
function(stepcast_test_executable target folder)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*_test.cpp)
  if(join_tests AND NOT folder IN_LIST STEPCAST_MODULES)
    set(joined ${CMAKE_CURRENT_BINARY_DIR}/joined/${target}.cpp)
    set(script ${CMAKE_CURRENT_SOURCE_DIR}/support/join_tests.cmake)
    add_custom_command(OUTPUT ${joined} DEPENDS ${sources} ${script} VERBATIM
                       COMMAND ${CMAKE_COMMAND} "-DSOURCES=${sources}" -DOUTPUT=${joined} -P ${script})
    set(sources ${joined})
  endif()
  add_executable(${target} ${sources})
  target_link_libraries(${target} PRIVATE ${ARGN} GTest::gtest_main)
  target_compile_definitions(${target} PRIVATE STEPCAST_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
  target_compile_options(${target} PRIVATE ${test_options})
  target_precompile_headers(${target} REUSE_FROM stepcast_test_headers)
  stepcast_developed(${target} ${folder})
endfunction()

# A test has one label: "<group>/<folder>" or "<group>/tools/<script>", which ends in ".rest" outside the first tier.
include(tiers.cmake)
add_custom_target(first_tier DEPENDS stepcast)
add_custom_target(test_tools DEPENDS stepcast)

set(groups "")
macro(stepcast_test_group name)
  cmake_parse_arguments(group "" "" "NARROW;SOURCES;FOLDERS;SCRIPTS" ${ARGN})
  list(APPEND groups ${name})
  list(TRANSFORM group_SCRIPTS PREPEND tools/)
  string(JOIN "|" suites_of_${name} ${group_FOLDERS} ${group_SCRIPTS})
  string(REPLACE "*" ".*" suites_of_${name} "${suites_of_${name}}")
  add_custom_target(group_${name})
endmacro()
include(groups.cmake)

# Sets `label` for a folder or for "tools/<script>", and makes its group build `target`.
function(stepcast_add_to_group suite target)
  foreach(group ${groups})
    if(suite MATCHES "^(${suites_of_${group}})$")
      add_dependencies(group_${group} ${target})
      set(label ${group}/${suite} PARENT_SCOPE)
      return()
    endif()
  endforeach()
  message(FATAL_ERROR "tests/${suite} is in no group. Add it to tests/groups.cmake.")
endfunction()

# Registers the tests of a folder that match a GoogleTest filter. The remaining arguments are further CTest properties.
function(stepcast_discover_tests folder filter label)
  # Names have the values of parameters (support/parameter_names.h); what CMake would add is bytes.
  gtest_discover_tests(test_${folder} DISCOVERY_TIMEOUT 60 NO_PRETTY_VALUES TEST_FILTER "${filter}"
                       PROPERTIES LABELS ${label} TIMEOUT ${time_limit} ${ARGN})
endfunction()

# Builds the tests of a folder, and registers each of them with CTest once.
function(stepcast_tests folder)
  stepcast_test_executable(test_${folder} ${folder} ${ARGN})
  stepcast_add_to_group(${folder} test_${folder})
  set(alone ${alone_${folder}})
  list(JOIN rest_of_${folder} ":" rest)
  if(NOT rest STREQUAL "*")
    add_dependencies(first_tier test_${folder})
    stepcast_discover_tests(${folder} "-${alone}:${rest}" ${label})
  endif()
  if(rest)
    stepcast_discover_tests(${folder} "${rest}-${alone}" ${label}.rest)
  endif()
  if(alone)
    stepcast_discover_tests(${folder} "${alone}" ${label}.rest RUN_SERIAL TRUE)
  endif()
endfunction()

add_library(stepcast_test_support STATIC support/run_program.cpp support/processes.cpp)
target_include_directories(stepcast_test_support PUBLIC ${PROJECT_SOURCE_DIR})
target_compile_options(stepcast_test_support PRIVATE ${test_options})

# Declares stepcast_test_<name>: code that only tests use, on top of `module`. Tests spend time in it, so it is optimized.
function(stepcast_support_library name module)
  add_library(stepcast_test_${name} STATIC ${ARGN})
  target_link_libraries(stepcast_test_${name} PUBLIC stepcast_${module})
  set_target_properties(stepcast_test_${name} PROPERTIES UNITY_BUILD "${join_tests}")
  stepcast_optimize(stepcast_test_${name} O2)
endfunction()
stepcast_support_library(verifier collective support/verify_collective.cpp)
stepcast_support_library(solver network support/maxmin_solver.cpp)

# Tests that run the command line as a user does.
function(stepcast_program_tests folder)
  stepcast_tests(${folder} ${hot_library} stepcast_search stepcast_generation stepcast_calibration stepcast_test_support)
  target_compile_definitions(test_${folder} PRIVATE STEPCAST_BINARY="$<TARGET_FILE:stepcast>")
  add_dependencies(test_${folder} stepcast)
endfunction()

foreach(module base compute collective topology drawing topologies model plan program lowering memory cost trace
             network engine run evidence scenario report calibration search offers schema frameworks
             pages study question stragglers chakra diagnosis generation rl advice verdict)
  stepcast_tests(${module} ${hot_library} stepcast_${module})
endforeach()
target_link_libraries(test_collective PRIVATE stepcast_test_verifier)
target_link_libraries(test_network PRIVATE stepcast_test_solver)
target_link_libraries(test_engine PRIVATE stepcast_test_solver)
# Scenarios are loaded as users load them.
target_link_libraries(test_scenario PRIVATE stepcast_report)
# The manual has a table of RL's fields.
target_link_libraries(test_schema PRIVATE stepcast_rl)
# Decoding is timed on shipped clusters.
target_link_libraries(test_generation PRIVATE stepcast_front)
# Quotations are predicted again.
target_link_libraries(test_report PRIVATE stepcast_front)
stepcast_tests(predict stepcast_front)
stepcast_tests(capture stepcast_front)
# Exported scripts are run by bash.
target_link_libraries(test_frameworks PRIVATE stepcast_exporters stepcast_search stepcast_test_support)
# Tests say what a layer keeps.
target_link_libraries(test_lowering PRIVATE stepcast_memory)
# Fuzz targets, a short seeded run of each: libFuzzer's function has a name for every parser here.
stepcast_tests(fuzz stepcast_diagnosis stepcast_topologies stepcast_calibration stepcast_importers)
foreach(parser json quantity table log matrix xml trace script configuration training_log record)
  target_sources(test_fuzz PRIVATE fuzz/${parser}_fuzz.cpp)
  set_source_files_properties(fuzz/${parser}_fuzz.cpp
                              PROPERTIES COMPILE_DEFINITIONS LLVMFuzzerTestOneInput=fuzz_${parser})
endforeach()
# The command line is no library, and its one thread is tested alone.
stepcast_tests(progress stepcast_base Threads::Threads)
target_sources(test_progress PRIVATE ${PROJECT_SOURCE_DIR}/tools/cli/common/progress.cpp)
# Exported platforms are loaded by SimGrid.
if(TARGET test_topologies)
  target_link_libraries(test_topologies PRIVATE PkgConfig::SIMGRID)
endif()
# Drawings and pages are read back.
foreach(folder drawing pages)
  if(TARGET test_${folder})
    target_link_libraries(test_${folder} PRIVATE PkgConfig::PUGIXML)
  endif()
endforeach()
foreach(folder house closed_form)
  stepcast_tests(${folder} ${hot_library} stepcast_front)
endforeach()
foreach(folder golden validation mixes)
  stepcast_program_tests(${folder})
endforeach()
target_link_libraries(test_mixes PRIVATE stepcast_search stepcast_exporters)

find_package(Python3 COMPONENTS Interpreter)
# A script that skips one of its tests counts as skipped, so that CI notices it.
set(partly_skipped "OK \\(skipped=")
# A build without kernels (tools/test --fast) leaves out the scripts that need kernels, PyTorch or a browser.
set(scripts_of_whole_suite "^(absent_libraries|capture(_.*)?|every_output|gpu_(check.*|plans)|isolation|live_.*|manual"
                           "pages_in_browser|pytorch_step|refitting|serve(_page)?|transformers_.*)$")
list(JOIN scripts_of_whole_suite "|" scripts_of_whole_suite)
list(JOIN rest_of_scripts "|" rest_of_scripts)
# Registers a Python script, or those of its cases that the remaining arguments name. The COST starts scripts first, so that no
# core idles at the end.
function(stepcast_script_test name label file)
  add_test(NAME ${name} COMMAND Python3::Interpreter -B ${file} --verbose ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS ${label} SKIP_RETURN_CODE 77 SKIP_REGULAR_EXPRESSION "${partly_skipped}"
                       TIMEOUT 1500 COST 100 ENVIRONMENT STEPCAST_BINARY=$<TARGET_FILE:stepcast>)
endfunction()
if(Python3_FOUND)
  # Scripts of tools/: tests/tools/<script>_test.py.
  file(GLOB scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/tools/*_test.py)
  foreach(file ${scripts})
    string(REGEX REPLACE ".*/(.*)_test\\.py" "\\1" script ${file})
    if(TARGET stepcast_live OR NOT script MATCHES "${scripts_of_whole_suite}")
      stepcast_add_to_group(tools/${script} stepcast)
      if(quick_cases_${script})
        stepcast_script_test(Tools.${script}.quick ${label} ${file} ${quick_cases_${script}})
      endif()
      if(script MATCHES "^(${rest_of_scripts})$")
        set(label ${label}.rest)
      endif()
      stepcast_script_test(Tools.${script} ${label} ${file})
    endif()
  endforeach()
endif()

if(NOT TARGET stepcast_live)
  return()
endif()
file(GLOB reference_kernels CONFIGURE_DEPENDS support/reference/*.cpp)
stepcast_support_library(reference reference ${reference_kernels})
stepcast_support_library(threads ranks support/thread_group.cpp)
stepcast_tests(reference stepcast_test_reference)
foreach(module ranks profiler compare training results)
  stepcast_tests(${module} stepcast_${module} stepcast_test_threads)
endforeach()
target_link_libraries(test_ranks PRIVATE stepcast_test_verifier)
# Comparisons with tables that are not in the repository are a command, not a part of the suite.
stepcast_test_executable(check_kernel_tables kernel_tables stepcast_profiler stepcast_validation)
set_target_properties(check_kernel_tables PROPERTIES EXCLUDE_FROM_ALL ON)
# The memory of live runs is held against that of the walk.
stepcast_tests(live stepcast_compare stepcast_test_support stepcast_test_threads)
# Decisions about GPUs, on a simulated one and on management libraries of our own.
stepcast_tests(gpu_profiler stepcast_gpu_profiler)
target_sources(test_gpu_profiler PRIVATE gpu_profiler/simulated_gpu.cpp)
foreach(library full old)
  add_library(fake_nvml_${library} MODULE gpu_profiler/fake_nvml.cpp)
  target_compile_definitions(fake_nvml_${library} PRIVATE FAKE_NVML_${library})
  add_dependencies(test_gpu_profiler fake_nvml_${library})
  string(TOUPPER ${library} name)
  target_compile_definitions(test_gpu_profiler PRIVATE
                             STEPCAST_FAKE_NVML_${name}="$<TARGET_FILE:fake_nvml_${library}>")
endforeach()
# The command line with them, as libraries that stepcast loads.
add_library(simulated_gpu_module MODULE gpu_profiler/simulated_module.cpp
            gpu_profiler/simulated_gpu.cpp)
target_include_directories(simulated_gpu_module PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_definitions(simulated_gpu_module PRIVATE STEPCAST_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
# Kernels are compared with their references.
stepcast_tests(cpu stepcast_test_reference)
if(TARGET stepcast_onednn_module)
  add_dependencies(test_cpu stepcast_onednn_module)
  target_compile_definitions(test_cpu PRIVATE STEPCAST_HAS_ONEDNN)
endif()
# Products that round otherwise than here, or are wrong (support/products.h).
set_source_files_properties(support/products.cpp PROPERTIES SKIP_PRECOMPILE_HEADERS ON COMPILE_OPTIONS -O2)
foreach(folder cpu live)
  target_sources(test_${folder} PRIVATE support/products.cpp)
  target_link_libraries(test_${folder} PRIVATE stepcast_openblas)
endforeach()
stepcast_program_tests(cli)
if(TARGET test_cli)
  target_compile_definitions(
    test_cli PRIVATE STEPCAST_SIMULATED_MODULE="$<TARGET_FILE:simulated_gpu_module>"
                     STEPCAST_FAKE_NVML="$<TARGET_FILE:fake_nvml_full>")
  add_dependencies(test_cli simulated_gpu_module fake_nvml_full)
endif()
# Kernels for GPUs: always in the emulation, and the same tests on a GPU where CUDA is found.
add_subdirectory(emulation)
stepcast_tests(emulation stepcast_ops_emulated)
stepcast_tests(ops stepcast_ops_emulated stepcast_cuda_profiler_emulated stepcast_test_reference)
target_sources(test_ops PRIVATE ops/device.cpp)
stepcast_tests(launchers stepcast_launchers_emulated stepcast_profiler stepcast_test_threads)
stepcast_tests(cuda_profiler stepcast_cuda_profiler_emulated)
if(TARGET test_cli)
  target_compile_definitions(test_cli PRIVATE
                             STEPCAST_EMULATED_MODULE="$<TARGET_FILE:stepcast_emulated_module>")
  add_dependencies(test_cli stepcast_emulated_module)
endif()
# The emulated GPU module as built without cuDNN and NCCL: these two files take precedence over the module behind them.
stepcast_gpu_module(gpu_without_libraries ${PROJECT_SOURCE_DIR}/kernels/cuda/device/nccl_absent.cpp
                    ${PROJECT_SOURCE_DIR}/kernels/cuda/ops/libraries/convolution_absent.cpp)
target_include_directories(gpu_without_libraries PRIVATE $<TARGET_PROPERTY:stepcast_emulated_module,INCLUDE_DIRECTORIES>)
target_compile_options(gpu_without_libraries PRIVATE ${test_options})
target_link_libraries(gpu_without_libraries PRIVATE -Wl,--no-as-needed $<TARGET_FILE:stepcast_emulated_module>)
add_dependencies(gpu_without_libraries stepcast_emulated_module)
if(Python3_FOUND)
  add_dependencies(test_tools gpu_without_libraries test_ops)
  add_dependencies(group_kernels test_tools)
  set_property(TEST Tools.gpu_plans Tools.gpu_check_emulated APPEND PROPERTY ENVIRONMENT
               STEPCAST_EMULATED_MODULE=$<TARGET_FILE:stepcast_emulated_module>)
endif()
if(STEPCAST_HAS_CUDA)
  stepcast_test_executable(test_ops_gpu ops stepcast_ops stepcast_cuda_profiler stepcast_test_reference)
  target_sources(test_ops_gpu PRIVATE ops/device.cpp)
  # What cuDNN says of the graphs of attention: it needs no GPU.
  if(TARGET stepcast_cudnn)
    stepcast_tests(cuda_bench stepcast_ops stepcast_cudnn ${CMAKE_DL_LIBS})
    target_compile_definitions(test_cuda_bench PRIVATE STEPCAST_CUDA_DRIVER_STUB="${CUDA_cuda_driver_LIBRARY}")
  endif()
  # What is undefined in the loaded part shows when it is loaded.
  add_test(NAME Gpu.ThePartForGpusIsLoaded
           COMMAND stepcast live ${PROJECT_SOURCE_DIR}/scenarios/live-tiny-1.json --device cuda --steps 1)
  set_tests_properties(Gpu.ThePartForGpusIsLoaded PROPERTIES
                       LABELS kernels/gpu PASS_REGULAR_EXPRESSION "no GPU can be used;loss" ENVIRONMENT STEPCAST_CUDA_MODULE=)
  # One process, since starting the device takes seconds.
  add_test(NAME Gpu.Ops COMMAND test_ops_gpu)
  add_dependencies(group_kernels test_ops_gpu)
  set_tests_properties(Gpu.Ops PROPERTIES LABELS kernels/gpu SKIP_REGULAR_EXPRESSION "no CUDA device")
  set_tests_properties(Gpu.ThePartForGpusIsLoaded Gpu.Ops PROPERTIES TIMEOUT ${time_limit})
endif()
# The same objects on the strict GPU, which interprets their PTX.
if(TARGET stepcast_ptx)
  stepcast_tests(ptx stepcast_ptx stepcast_gpu_profiler stepcast_test_threads)
  target_sources(test_ptx PRIVATE ptx/planted_kernels.cu)
  add_executable(test_ops_ptx $<TARGET_OBJECTS:test_ops_gpu> ptx/every_kernel.cpp)
  target_compile_options(test_ops_ptx PRIVATE ${test_options})
  target_link_libraries(test_ops_ptx PRIVATE stepcast_ptx stepcast_gpu_profiler stepcast_test_reference GTest::gtest_main)
  set_target_properties(test_ptx test_ops_ptx PROPERTIES LINKER_LANGUAGE CXX CUDA_RUNTIME_LIBRARY None)
  # One process, which fails at its end if a kernel has not been launched.
  add_test(NAME Ptx.Ops COMMAND test_ops_ptx)
  set_tests_properties(Ptx.Ops PROPERTIES LABELS kernels/ptx TIMEOUT ${time_limit} COST 100)
  add_dependencies(test_ptx test_ops_ptx stepcast_ptx_module stepcast)
  if(Python3_FOUND)
    # Only here does the race check see what kernels access.
    add_test(NAME Ptx.Plans COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/tools/gpu_plans_test.py --verbose)
    set_tests_properties(
      Ptx.Plans PROPERTIES LABELS kernels/ptx TIMEOUT 3600 COST 200 ENVIRONMENT
      "STEPCAST_BINARY=$<TARGET_FILE:stepcast>;STEPCAST_EMULATED_MODULE=$<TARGET_FILE:stepcast_ptx_module>")
  endif()
endif()
if(TARGET stepcast_mpi)
  add_executable(mpi_ranks mpi/mpi_ranks.cpp)
  target_link_libraries(mpi_ranks PRIVATE stepcast_mpi stepcast_test_threads)
  stepcast_tests(mpi stepcast_mpi stepcast_test_support stepcast_test_threads)
  target_compile_definitions(test_mpi PRIVATE STEPCAST_MPIRUN="${MPIEXEC_EXECUTABLE}"
                             STEPCAST_MPI_RANKS="$<TARGET_FILE:mpi_ranks>"
                             STEPCAST_BINARY="$<TARGET_FILE:stepcast>"
                             STEPCAST_EMULATED_MODULE="$<TARGET_FILE:stepcast_emulated_module>")
  add_dependencies(test_mpi mpi_ranks stepcast stepcast_emulated_module)
endif()
if(STEPCAST_BENCHMARKS)
  add_subdirectory(bench EXCLUDE_FROM_ALL)
endif()
if(Python3_FOUND)
  add_custom_target(test_package DEPENDS stepcast stepcast_library)
  stepcast_add_to_group(package test_package)
  # All that is installed must have been built.
  add_test(NAME Package.Installed
           COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/package/installed_test.py)
  set_tests_properties(
    Package.Installed PROPERTIES LABELS ${label}.rest SKIP_REGULAR_EXPRESSION "${partly_skipped}" TIMEOUT 600 ENVIRONMENT
    "STEPCAST_BUILD=${PROJECT_BINARY_DIR};$<$<BOOL:${CMAKE_CXX_COMPILER_LAUNCHER}>:STEPCAST_COMPILED_BY_CACHE=1>")
  if(STEPCAST_SANITIZE)
    set_property(TEST Package.Installed APPEND PROPERTY ENVIRONMENT LDFLAGS=-fsanitize=${sanitizers})
  endif()
  # Predicted and measured steps of a few plans, on the cores at hand: nothing else may run beside it.
  add_test(NAME LiveAccuracy.GateOfTheShortestPlans
           COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tools/live_accuracy
                   --stepcast $<TARGET_FILE:stepcast> --quick --gate)
  set_tests_properties(LiveAccuracy.GateOfTheShortestPlans
                       PROPERTIES LABELS kernels/tools/live_compare.rest RUN_SERIAL TRUE SKIP_RETURN_CODE 77 TIMEOUT 1500)
endif()
