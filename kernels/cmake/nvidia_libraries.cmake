# Finds cuDNN and NCCL. Packages of pip have no libcudnn.so or libnccl.so, and several versions are often installed
# side by side, so each folder's header and library are tried together until a pair works.

# Sets `result` to the folders in which pip installs the NVIDIA package `name` for the python3 on PATH.
function(stepcast_pip_folders result name)
  execute_process(COMMAND python3 -c "import sys; print(';'.join(sys.path), end='')" OUTPUT_VARIABLE folders ERROR_QUIET)
  list(FILTER folders INCLUDE REGEX "^/")
  list(TRANSFORM folders APPEND /nvidia/${name})
  set(${result} "${folders}" PARENT_SCOPE)
endfunction()

# Programs that print the header's version, the library's version and, if the library tells, its major version of CUDA.
set(cudnn_trial [[
#include <cudnn.h>
#include <cstdio>
int main() {
  const int scale = CUDNN_MAJOR < 9 ? 1000 : 10000, version = cudnnGetVersion();
  std::printf("%d.%d;%d.%d;%d", CUDNN_MAJOR, CUDNN_MINOR, version / scale, version % scale / 100,
              int(cudnnGetCudartVersion() / 1000));
}
]])
set(nccl_trial [[
#include <nccl.h>
#include <cstdio>
int main() {
  int version = 0;
  ncclGetVersion(&version);
  const int scale = version < 20900 ? 1000 : 10000;
  std::printf("%d.%d;%d.%d", NCCL_MAJOR, NCCL_MINOR, version / scale, version % scale / 100);
}
]])

# Builds and runs the trial program of the library `name`, which needs no GPU. Sets `version`, and `problem` unless the
# library is usable.
function(stepcast_try_library name include library minimum)
  set(work ${PROJECT_BINARY_DIR}/CMakeFiles/${name}-trial)
  file(WRITE ${work}/trial.cpp "${${name}_trial}")
  cmake_path(GET library PARENT_PATH folder)
  list(TRANSFORM CUDAToolkit_INCLUDE_DIRS PREPEND -I OUTPUT_VARIABLE toolkit)
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -I${include} ${toolkit} trial.cpp ${library} -o trial
                          -Wl,--allow-shlib-undefined,--disable-new-dtags,-rpath,${folder}
                  WORKING_DIRECTORY ${work} RESULT_VARIABLE failed OUTPUT_VARIABLE errors ERROR_VARIABLE errors)
  if(NOT failed)
    execute_process(COMMAND ${work}/trial RESULT_VARIABLE failed OUTPUT_VARIABLE printed ERROR_VARIABLE errors)
  endif()
  # stepcast has loaded its own C++ runtime before the GPU module, so a newer one next to the library does not count.
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so.6 OUTPUT_VARIABLE runtime
                  OUTPUT_STRIP_TRAILING_WHITESPACE)
  execute_process(COMMAND ${CMAKE_COMMAND} -E env LD_PRELOAD=${runtime} ${work}/trial RESULT_VARIABLE failed_with_runtime
                  OUTPUT_QUIET ERROR_QUIET)
  list(POP_FRONT printed header_version version cuda)
  set(problem "")
  if(failed)
    set(log ${PROJECT_BINARY_DIR}/${name}-trials.log)
    file(APPEND ${log} "${library}: exit status ${failed}\n${errors}\n")
    set(problem "a test program does not build or run with ${library} (see ${log})")
  elseif(failed_with_runtime)
    set(problem "${library} needs a newer libstdc++ than that of ${CMAKE_CXX_COMPILER}")
  elseif(version VERSION_LESS minimum)
    set(problem "${library} is version ${version}, older than ${minimum}")
  elseif(NOT version VERSION_EQUAL header_version)
    set(problem "${library} is version ${version}, but the header in ${include} is version ${header_version}")
  elseif(cuda AND NOT cuda EQUAL CUDAToolkit_VERSION_MAJOR)
    set(problem "${library} is for CUDA ${cuda}, not ${CUDAToolkit_VERSION_MAJOR}")
  endif()
  set(version "${version}" PARENT_SCOPE)
  set(problem "${problem}" PARENT_SCOPE)
endfunction()

# Finds a component, "cuDNN" or "NCCL", and records the outcome (tools/package/components.cmake). Sets <NAME>_HEADERS to
# the folder of its header and <NAME>_FILE to its library, or both to "". <NAME>_ROOT, as a CMake or an environment variable,
# is the only folder searched. Otherwise the last choice comes first, then `prefixes`, conda's and pip's folders.
function(stepcast_find_nvidia_library component soversion minimum prefixes)
  string(TOLOWER ${component} name)
  string(TOUPPER ${component} NAME)
  set(${NAME}_HEADERS "" PARENT_SCOPE)
  set(${NAME}_FILE "" PARENT_SCOPE)
  if(NOT STEPCAST_${NAME})
    stepcast_turned_off(${component} STEPCAST_${NAME})
    return()
  endif()
  set(roots ${${NAME}_ROOT})
  if(NOT roots)
    set(roots $ENV{${NAME}_ROOT})
  endif()
  set(reason "${name}.h and lib${name}.so.${soversion} are not in ${NAME}_ROOT = ${roots}")
  if(NOT roots)
    stepcast_pip_folders(of_pip ${name})
    set(roots ${STEPCAST_${NAME}_CHOICE} ${prefixes} $ENV{CONDA_PREFIX} ${of_pip})
    set(reason "${name}.h and lib${name}.so.${soversion} were not found with CUDA, the system, conda or pip")
  endif()

  file(REMOVE ${PROJECT_BINARY_DIR}/${name}-trials.log)
  set(tried "")
  set(problems "")
  foreach(root ${roots})
    unset(include)
    unset(library)
    find_path(include ${name}.h PATHS ${root} PATH_SUFFIXES include/${CMAKE_LIBRARY_ARCHITECTURE} include
              NO_DEFAULT_PATH NO_CACHE)
    find_file(library NAMES lib${name}.so.${soversion} lib${name}.so PATHS ${root}
              PATH_SUFFIXES lib/${CMAKE_LIBRARY_ARCHITECTURE} lib64 lib NO_DEFAULT_PATH NO_CACHE)
    if(NOT include OR NOT library)
      continue()
    endif()
    file(REAL_PATH ${library} file)
    if(file IN_LIST tried)
      continue()
    endif()
    list(APPEND tried ${file})
    stepcast_try_library(${name} ${include} ${library} ${minimum})
    if(NOT problem)
      set(STEPCAST_${NAME}_CHOICE ${root} CACHE INTERNAL "")
      set(${NAME}_HEADERS ${include} PARENT_SCOPE)
      set(${NAME}_FILE ${library} PARENT_SCOPE)
      stepcast_built(${component} "version ${version} (${library})")
      return()
    endif()
    list(APPEND problems "${problem}")
  endforeach()
  if(problems)
    list(JOIN problems ", and " reason)
  endif()
  set(package "nvidia-${name}-cu${CUDAToolkit_VERSION_MAJOR}>=${minimum}")
  stepcast_left_out(${component} "${reason}"
                    "run pip install '${package}', or set ${NAME}_ROOT to the folder of ${component} ${minimum} or newer")
endfunction()
