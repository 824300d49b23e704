# The modules that run kernels.

# These modules have their own compiler options, so they use neither the unity build nor the precompiled headers.
set(separate_modules cpu onednn wrappers ops device cuda_profiler)

add_library(stepcast_openblas INTERFACE)
target_include_directories(stepcast_openblas SYSTEM INTERFACE ${OPENBLAS_INCLUDE})
target_link_libraries(stepcast_openblas INTERFACE ${OPENBLAS_LIBRARY})

# The arguments of kernels, which the CPU, reference and CUDA implementations share.
stepcast_module(kernels/shapes base)
stepcast_module(kernels/cpu shapes compute LIBRARIES stepcast_openblas ${CMAKE_DL_LIBS})
# kernels/shapes/vectorize.h says why.
get_target_property(cpu_sources stepcast_cpu SOURCES)
set_source_files_properties(
  ${cpu_sources} PROPERTIES COMPILE_OPTIONS
  "-O3;-fopenmp-simd;-fno-math-errno;-fno-trapping-math;-ffp-contract=fast")
# What is faster by oneDNN, as a library that is loaded when it is needed: kernels/cpu/tuned_kernels.h
# says why.
if(STEPCAST_ONEDNN)
  # By header and library: the package file of Debian's oneDNN stops CMake where OpenCL is missing.
  find_path(ONEDNN_INCLUDE oneapi/dnnl/dnnl.hpp)
  find_library(ONEDNN_LIBRARY dnnl)
  set(onednn_version 0)
  if(ONEDNN_INCLUDE)
    file(STRINGS ${ONEDNN_INCLUDE}/oneapi/dnnl/dnnl_version.h onednn_version REGEX "define DNNL_VERSION_MAJOR")
    string(REGEX REPLACE "[^0-9]" "" onednn_version "${onednn_version}")
  endif()
  find_package(OpenMP QUIET COMPONENTS CXX)
  if(ONEDNN_LIBRARY AND onednn_version EQUAL 2 AND OpenMP_CXX_FOUND) # 3 has another interface
    add_library(stepcast_dnnl INTERFACE)
    target_include_directories(stepcast_dnnl SYSTEM INTERFACE ${ONEDNN_INCLUDE})
    target_link_libraries(stepcast_dnnl INTERFACE ${ONEDNN_LIBRARY})
    stepcast_module(kernels/onednn base cpu LIBRARIES stepcast_dnnl OpenMP::OpenMP_CXX)
    set_target_properties(stepcast_onednn PROPERTIES POSITION_INDEPENDENT_CODE ON)
    add_library(stepcast_onednn_module MODULE $<TARGET_OBJECTS:stepcast_onednn>)
    target_link_libraries(stepcast_onednn_module PRIVATE stepcast_dnnl OpenMP::OpenMP_CXX)
    if(NOT STEPCAST_SANITIZE) # whose functions are the program's
      target_link_options(stepcast_onednn_module PRIVATE -Wl,-z,defs)
    endif()
    set_target_properties(stepcast_onednn_module PROPERTIES PREFIX lib LINKER_LANGUAGE CXX
                          OUTPUT_NAME stepcast_onednn LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
    stepcast_built(oneDNN "faster convolutions and bf16 GEMMs on CPUs")
  else()
    stepcast_left_out(oneDNN "oneDNN 2 with OpenMP was not found, so convolutions and bf16 GEMMs on CPUs use OpenBLAS"
                      "for faster ones, install libdnnl-dev 2.x (3.x is not supported)")
  endif()
else()
  stepcast_turned_off(oneDNN STEPCAST_ONEDNN)
endif()
# The plain loops that the reference launchers call. Those that only tests call are in tests/support/reference.
stepcast_module(kernels/reference base cpu)
# Processes and threads that are ranks, and how they talk.
stepcast_module(kernels/runtime/ranks network cpu LIBRARIES Threads::Threads)
# Ops of a program as calls of kernels, on a core and as plain loops.
stepcast_module(kernels/launch compute cpu reference)
# The executor: runs the program of a rank.
stepcast_module(kernels/runtime/live front ranks launch LIBRARIES Threads::Threads ${CMAKE_DL_LIBS})
# What surrounds the steps of a training: saved models, learning rates, evaluations.
stepcast_module(kernels/runtime/training live)
pkg_check_modules(IMAGES IMPORTED_TARGET GLOBAL libpng libturbojpeg)
if(IMAGES_FOUND)
  target_link_libraries(stepcast_training PUBLIC PkgConfig::IMAGES)
  target_compile_definitions(stepcast_training PUBLIC STEPCAST_HAS_IMAGES)
  stepcast_built(images "PNG and JPEG files for live --images")
else()
  stepcast_left_out(images "live --images needs libpng and libjpeg-turbo" "install libpng-dev and libturbojpeg0-dev")
endif()
# Predicted and measured steps, part by part.
stepcast_module(kernels/runtime/compare live)
stepcast_module(kernels/profiler live calibration)
# What is decided about a GPU that is measured; needs no GPU and no CUDA.
stepcast_module(kernels/gpu_profiler profiler LIBRARIES ${CMAKE_DL_LIBS})
if(STEPCAST_MPI)
  find_package(MPI QUIET COMPONENTS CXX)
  if(MPI_CXX_FOUND)
    stepcast_module(kernels/runtime/mpi live)
    target_link_libraries(stepcast_mpi PUBLIC MPI::MPI_CXX)
    stepcast_built(MPI "live training on several nodes")
  else()
    stepcast_left_out(MPI "live training on several nodes needs it, and it was not found" "install libopenmpi-dev")
  endif()
else()
  stepcast_turned_off(MPI STEPCAST_MPI)
endif()

# A library that the program loads: objects that find everything else of stepcast in the program.
function(stepcast_gpu_module name)
  add_library(${name} MODULE ${ARGN})
  set_target_properties(${name} PROPERTIES PREFIX lib LINKER_LANGUAGE CXX)
endfunction()

# Keeps either the sources of `target` that call an optional library, which match `pattern`, or its *_absent.cpp files.
# Only those sources get the library's headers, so installing it later recompiles no kernel.
function(stepcast_optional_library target library pattern)
  get_target_property(sources ${target} SOURCES)
  set(callers ${sources})
  list(FILTER callers INCLUDE REGEX "${pattern}")
  list(FILTER callers EXCLUDE REGEX "_absent\\.cpp$")
  if(TARGET ${library})
    set_source_files_properties(${callers} PROPERTIES INCLUDE_DIRECTORIES
                                "$<TARGET_PROPERTY:${library},INTERFACE_INCLUDE_DIRECTORIES>")
    target_link_libraries(${target} INTERFACE $<LINK_ONLY:${library}>)
    list(FILTER sources EXCLUDE REGEX "_absent\\.cpp$")
  else()
    list(REMOVE_ITEM sources ${callers})
  endif()
  set_property(TARGET ${target} PROPERTY SOURCES ${sources})
endfunction()

# On GPUs. Only these modules, and tests of them, include CUDA.
if(STEPCAST_HAS_CUDA)
  stepcast_module(kernels/cuda/wrappers base)
  target_link_libraries(stepcast_wrappers PUBLIC CUDA::cudart_static)
  stepcast_module(kernels/cuda/ops wrappers shapes LIBRARIES CUDA::cublasLt)
  stepcast_optional_library(stepcast_ops stepcast_cudnn "_cudnn\\.cpp$")
  stepcast_module(kernels/cuda/device ops live)
  stepcast_optional_library(stepcast_device stepcast_nccl "/nccl_[a-z_]*\\.cpp$")
  stepcast_module(kernels/cuda/cuda_profiler gpu_profiler device LIBRARIES CUDA::cublasLt)
  # What stepcast loads when it is told to use a GPU (runtime/live/gpu_module.h,
  # gpu_profiler/profiler_module.h). Everything that is not CUDA's is the program's own.
  stepcast_gpu_module(stepcast_cuda_module $<TARGET_OBJECTS:stepcast_wrappers>
                      $<TARGET_OBJECTS:stepcast_ops> $<TARGET_OBJECTS:stepcast_device>
                      $<TARGET_OBJECTS:stepcast_cuda_profiler>)
  target_link_libraries(stepcast_cuda_module PRIVATE CUDA::cudart_static CUDA::cublasLt ${CUDNN_FILE} ${NCCL_FILE})
  # Unlike DT_RUNPATH, DT_RPATH precedes LD_LIBRARY_PATH, which often has other versions of these libraries.
  target_link_options(stepcast_cuda_module PRIVATE LINKER:--disable-new-dtags)
  set_target_properties(stepcast_cuda_module PROPERTIES OUTPUT_NAME stepcast_cuda
                        LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}
                        INSTALL_RPATH "${gpu_library_folders}" BUILD_WITH_INSTALL_RPATH ON)
  set_target_properties(stepcast_wrappers stepcast_ops stepcast_device stepcast_cuda_profiler
                        PROPERTIES POSITION_INDEPENDENT_CODE ON)
endif()
