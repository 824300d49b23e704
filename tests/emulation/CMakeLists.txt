# README.md describes the strict GPU, and the two ways in which kernels run on it.
set(cuda ${PROJECT_SOURCE_DIR}/kernels/cuda)

# Declares a library whose objects also go into a loadable module. Its sources need no header of CUDA's.
function(stepcast_strict_library target folder)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*.cpp)
  add_library(${target} OBJECT ${sources})
  target_include_directories(${target} PUBLIC ${PROJECT_SOURCE_DIR})
  set_target_properties(${target} PROPERTIES POSITION_INDEPENDENT_CODE ON)
endfunction()

stepcast_strict_library(stepcast_strict_gpu gpu)
target_compile_options(stepcast_strict_gpu PRIVATE $<$<CONFIG:Release>:-O2>)
set_target_properties(stepcast_strict_gpu PROPERTIES UNITY_BUILD "${join_tests}")

# ---- the CUDA sources as C++, which builds without CUDA ----

file(GLOB_RECURSE emulated CONFIGURE_DEPENDS ${cuda}/wrappers/*.cpp ${cuda}/ops/*.cpp ${cuda}/ops/*.cu)
# What calls cuBLASLt and cuDNN has a plain counterpart here.
list(FILTER emulated EXCLUDE REGEX "(_cublaslt|_cudnn|/convolution_absent)\\.cpp$")
file(GLOB plain CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_plain.cpp)
file(GLOB_RECURSE kernel_sources CONFIGURE_DEPENDS ${cuda}/*.cu)
# Unrolling and other hints to nvcc mean nothing here.
set_source_files_properties(${kernel_sources} PROPERTIES LANGUAGE CXX COMPILE_OPTIONS "-Wno-unknown-pragmas")
add_library(stepcast_ops_emulated STATIC ${emulated} ${plain} block.cpp launch.cpp cuda_runtime.cpp nccl.cpp
                                         $<TARGET_OBJECTS:stepcast_strict_gpu>)
target_include_directories(stepcast_ops_emulated PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_compile_definitions(stepcast_ops_emulated PUBLIC STEPCAST_EMULATED)
# They compile longer than they run.
target_compile_options(stepcast_ops_emulated PRIVATE $<$<CONFIG:Release>:-O1>)
target_link_libraries(stepcast_ops_emulated PUBLIC stepcast_cpu stepcast_ranks)
set_source_files_properties(block.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS $<$<CONFIG:Release>:-O3>)
set_source_files_properties(cuda_runtime.cpp nccl.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# Programs on emulated kernels.
file(GLOB launchers CONFIGURE_DEPENDS ${cuda}/device/cuda_*.cpp)
add_library(stepcast_launchers_emulated STATIC ${launchers} ${cuda}/device/nccl_exchange.cpp)
target_compile_options(stepcast_launchers_emulated PRIVATE $<$<CONFIG:Release>:-O1>)
target_link_libraries(stepcast_launchers_emulated PUBLIC stepcast_ops_emulated stepcast_live)

# The profiler's view of a GPU, on an emulated one.
file(GLOB profiler CONFIGURE_DEPENDS ${cuda}/cuda_profiler/*.cpp ${cuda}/cuda_profiler/*.cu)
add_library(stepcast_cuda_profiler_emulated STATIC ${profiler})
target_link_libraries(stepcast_cuda_profiler_emulated PUBLIC stepcast_launchers_emulated stepcast_gpu_profiler)

# A GPU module that stepcast can load.
stepcast_gpu_module(stepcast_emulated_module ${cuda}/device/gpu_module.cpp $<TARGET_OBJECTS:stepcast_strict_gpu>
                    $<TARGET_OBJECTS:stepcast_ops_emulated> $<TARGET_OBJECTS:stepcast_launchers_emulated>
                    $<TARGET_OBJECTS:stepcast_cuda_profiler_emulated>)
target_include_directories(stepcast_emulated_module PRIVATE ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_compile_definitions(stepcast_emulated_module PRIVATE STEPCAST_EMULATED)
set_target_properties(stepcast_ops_emulated stepcast_launchers_emulated stepcast_cuda_profiler_emulated
                      PROPERTIES POSITION_INDEPENDENT_CODE ON)

# The .cu files stay separate, since they have their own options.
set_target_properties(stepcast_ops_emulated stepcast_launchers_emulated PROPERTIES UNITY_BUILD "${join_tests}")
stepcast_developed(stepcast_ops_emulated ops)
stepcast_developed(stepcast_launchers_emulated launchers)

# ---- the objects of the real GPU module, whose PTX is interpreted ----

if(NOT STEPCAST_HAS_CUDA OR NOT TARGET stepcast_nccl)
  return()
endif()
stepcast_strict_library(stepcast_ptx_interpreter ptx)
stepcast_strict_library(stepcast_strict_libraries nvcc)
target_sources(stepcast_strict_libraries PRIVATE cuda_runtime.cpp nccl.cpp convolution_plain.cpp
                                                 ${cuda}/ops/libraries/attention_absent.cpp)
target_include_directories(stepcast_strict_libraries SYSTEM PRIVATE ${CUDAToolkit_INCLUDE_DIRS}
                           $<TARGET_PROPERTY:stepcast_nccl,INTERFACE_INCLUDE_DIRECTORIES>)
target_compile_options(stepcast_strict_libraries PRIVATE $<$<CONFIG:Release>:-O1>)

# Objects are linked instead of libraries, so that every kernel registers itself, and no library of NVIDIA's follows.
add_library(stepcast_ptx INTERFACE)
foreach(part strict_gpu ptx_interpreter strict_libraries)
  target_sources(stepcast_ptx INTERFACE $<TARGET_OBJECTS:stepcast_${part}>)
endforeach()
foreach(part wrappers ops device cuda_profiler)
  target_sources(stepcast_ptx INTERFACE "$<FILTER:$<TARGET_OBJECTS:stepcast_${part}>,EXCLUDE,_(cudnn|absent)\\.cpp>")
endforeach()
target_include_directories(stepcast_ptx SYSTEM INTERFACE ${CUDAToolkit_INCLUDE_DIRS}
                           $<TARGET_PROPERTY:stepcast_nccl,INTERFACE_INCLUDE_DIRECTORIES>)
stepcast_gpu_module(stepcast_ptx_module)
target_link_libraries(stepcast_ptx_module PRIVATE stepcast_ptx)
