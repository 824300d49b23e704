# The sources of kernels/cuda/wrappers and ops as C++: emulated blocks of threads, and the few calls
# of the CUDA runtime that they make. Builds without CUDA.
add_library(stepcast_emulation STATIC block.cpp runtime.cpp)
target_include_directories(stepcast_emulation PUBLIC ${PROJECT_SOURCE_DIR}
                           ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_compile_definitions(stepcast_emulation PUBLIC STEPCAST_EMULATED)
target_link_libraries(stepcast_emulation PUBLIC stepcast_base)

set(cuda ${PROJECT_SOURCE_DIR}/kernels/cuda)
file(GLOB_RECURSE emulated CONFIGURE_DEPENDS ${cuda}/wrappers/*.cpp ${cuda}/ops/*.cpp ${cuda}/ops/*.cu)
# What calls cuBLASLt and cuDNN has a plain counterpart here.
list(FILTER emulated EXCLUDE REGEX "_(cublaslt|cudnn)\\.cpp$")
file(GLOB plain CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_plain.cpp)
set(kernel_sources ${emulated})
list(FILTER kernel_sources INCLUDE REGEX "\\.cu$")
# Unrolling and other hints to nvcc mean nothing here.
set_source_files_properties(${kernel_sources} PROPERTIES LANGUAGE CXX COMPILE_OPTIONS
                            "-Wno-unknown-pragmas")
add_library(stepcast_ops_emulated STATIC ${emulated} ${plain})
# They compile longer than they run.
target_compile_options(stepcast_ops_emulated PRIVATE $<$<CONFIG:Release>:-O1>)
target_link_libraries(stepcast_ops_emulated PUBLIC stepcast_emulation stepcast_cpu)

# Programs on emulated kernels.
file(GLOB launchers CONFIGURE_DEPENDS ${cuda}/device/cuda_*.cpp)
add_library(stepcast_launchers_emulated STATIC
            ${launchers} ${cuda}/device/nccl_exchange.cpp nccl_files.cpp)
target_compile_options(stepcast_launchers_emulated PRIVATE $<$<CONFIG:Release>:-O1>)
target_link_libraries(stepcast_launchers_emulated PUBLIC stepcast_ops_emulated stepcast_live)

# The profiler's view of a GPU, on an emulated one.
file(GLOB profiler_kernels CONFIGURE_DEPENDS ${cuda}/cuda_profiler/*.cu)
set_source_files_properties(${profiler_kernels} PROPERTIES LANGUAGE CXX COMPILE_OPTIONS
                            "-Wno-unknown-pragmas")
add_library(stepcast_cuda_profiler_emulated STATIC
            ${cuda}/cuda_profiler/cuda_gpu.cpp ${cuda}/cuda_profiler/profiler_launchers.cpp ${profiler_kernels})
target_link_libraries(stepcast_cuda_profiler_emulated PUBLIC stepcast_launchers_emulated
                                                             stepcast_gpu_profiler)

# A part for GPUs that stepcast can load, with emulated ones.
stepcast_gpu_module(stepcast_emulated_module ${cuda}/device/gpu_module.cpp
                    $<TARGET_OBJECTS:stepcast_emulation>
                    $<TARGET_OBJECTS:stepcast_ops_emulated>
                    $<TARGET_OBJECTS:stepcast_launchers_emulated>)
target_include_directories(stepcast_emulated_module PRIVATE ${PROJECT_SOURCE_DIR}
                           ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_compile_definitions(stepcast_emulated_module PRIVATE STEPCAST_EMULATED)
set_target_properties(stepcast_emulation stepcast_ops_emulated stepcast_launchers_emulated
                      PROPERTIES POSITION_INDEPENDENT_CODE ON)

# The .cu files stay separate, since they have their own options.
set_target_properties(stepcast_ops_emulated stepcast_launchers_emulated PROPERTIES UNITY_BUILD "${join_tests}")
stepcast_developed(stepcast_ops_emulated ops)
stepcast_developed(stepcast_launchers_emulated launchers)
