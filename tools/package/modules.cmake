# How the modules of CMakeLists.txt are compiled. There are three ways:
#   - file by file, as a static library for each module;
#   - with CMAKE_UNITY_BUILD, each module as one file;
#   - with CMAKE_UNITY_BUILD in a release build, as the scripts configure it, several modules as one file: a "unit".
# Every file repeats the work on its headers and on common templates, so fewer files compile sooner.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
# The fuzz targets replace single modules with instrumented copies, which units would not allow.
if(CMAKE_UNITY_BUILD AND CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT STEPCAST_FUZZ)
  set(joins_modules ON)
endif()

# Standard headers take a third of a file's compile time, so they are precompiled: once for each optimization level,
# since gcc 14 rejects a header that was precompiled at another. A compiler cache works better without them.
set(standard_headers <algorithm> <array> <cmath> <cstdint> <cstdio> <filesystem> <functional> <limits> <map> <memory>
                     <numeric> <optional> <ranges> <set> <span> <string> <string_view> <utility> <variant> <vector>)
file(CONFIGURE OUTPUT headers.cpp CONTENT "// A target needs a source file.\n")
foreach(level O3 O2 Og)
  add_library(stepcast_headers_${level} OBJECT EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/headers.cpp)
  target_precompile_headers(stepcast_headers_${level} PRIVATE ${standard_headers})
  target_compile_options(stepcast_headers_${level} PRIVATE $<$<CONFIG:Release>:-${level}>)
endforeach()
# gcc 12 sees too little memory in `"literal" + std::string` of precompiled headers; there is enough.
set(precompiled_warnings "$<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds;-Wno-stringop-overflow;-Wno-stringop-overread>")

# Sets a target's optimization level in a release build (O3, O2 or Og), and gives it the matching precompiled headers.
function(stepcast_optimize target level)
  target_compile_options(${target} PRIVATE $<$<CONFIG:Release>:-${level}>)
  if(NOT CMAKE_CXX_COMPILER_LAUNCHER)
    target_precompile_headers(${target} REUSE_FROM stepcast_headers_${level})
    target_compile_options(${target} PRIVATE "${precompiled_warnings}")
  endif()
endfunction()

# Takes a target out of the unity build if its module is under development, so that an edit recompiles one file.
function(stepcast_developed target module)
  if(module IN_LIST STEPCAST_MODULES)
    set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
    target_compile_options(${target} PRIVATE $<$<COMPILE_LANGUAGE:CXX>:-Werror>)
  endif()
endfunction()

# Declares a unit of the static library stepcast_<archive>. The remaining arguments are its folders below sim/. A source
# belongs to the first unit that has its folder, but the hot files of each archive form another unit.
macro(stepcast_unit name archive)
  list(APPEND units ${name})
  set(archive_of_${name} ${archive})
  set(folders_of_${name} ${ARGN})
endmacro()

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/sim/hot_files.txt)
file(STRINGS ${PROJECT_SOURCE_DIR}/sim/hot_files.txt hot_files REGEX "^[^#]")
list(TRANSFORM hot_files PREPEND ${PROJECT_SOURCE_DIR}/sim/)
foreach(file ${hot_files})
  if(NOT EXISTS ${file})
    message(FATAL_ERROR "sim/hot_files.txt names ${file}, which does not exist. Correct or remove that line.")
  endif()
endforeach()

# Sets `result` to the unit that has the folder of `source`.
function(stepcast_find_unit source result)
  file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR}/sim ${source})
  foreach(unit ${units})
    foreach(folder ${folders_of_${unit}})
      cmake_path(IS_PREFIX folder ${path} has_source)
      if(has_source)
        set(${result} ${unit} PARENT_SCOPE)
        return()
      endif()
    endforeach()
  endforeach()
  message(FATAL_ERROR "${source} is in no unit. Add its folder to a stepcast_unit() of sim/CMakeLists.txt.")
endfunction()

# Adds the sources of a module to their units. The module's own target only names the libraries to link. A module under
# development has targets of its own instead, so that it is compiled file by file with the same options.
function(stepcast_join_module name sources libraries)
  list(GET sources 0 first)
  stepcast_find_unit(${first} unit)
  set(archive stepcast_${archive_of_${unit}})
  foreach(source ${sources})
    set(objects stepcast_unit_${unit})
    set(level Og)
    if(source IN_LIST hot_files)
      set(objects stepcast_unit_hot_${archive_of_${unit}})
      set(level O2)
    endif()
    if(name IN_LIST STEPCAST_MODULES)
      set(objects ${objects}_${name})
    endif()
    if(NOT TARGET ${objects})
      add_library(${objects} OBJECT)
      target_include_directories(${objects} PRIVATE ${PROJECT_SOURCE_DIR})
      stepcast_optimize(${objects} ${level})
      stepcast_developed(${objects} ${name})
      # The linker keeps the first copy of an inline function or template, so the optimized objects come first.
      if(level STREQUAL "O2")
        set_property(GLOBAL APPEND PROPERTY stepcast_hot_objects $<TARGET_OBJECTS:${objects}>)
        get_target_property(later ${archive} SOURCES)
        set_property(TARGET ${archive} PROPERTY SOURCES $<TARGET_OBJECTS:${objects}> ${later})
      else()
        target_sources(${archive} PRIVATE $<TARGET_OBJECTS:${objects}>)
      endif()
    endif()
    target_sources(${objects} PRIVATE ${source})
    list(APPEND targets ${objects})
  endforeach()
  list(REMOVE_DUPLICATES targets)
  foreach(target ${targets} ${archive})
    target_link_libraries(${target} PRIVATE ${libraries})
  endforeach()
  add_library(stepcast_${name} INTERFACE)
  target_include_directories(stepcast_${name} INTERFACE ${PROJECT_SOURCE_DIR})
  target_link_libraries(stepcast_${name} INTERFACE ${archive})
  set_property(GLOBAL PROPERTY stepcast_targets_of_${name} ${targets})
endfunction()

# Declares a module: a folder, and the library stepcast_<last component of the folder>. The other plain arguments name the
# modules that it links, and so may include; tests/house/includes_test.cpp compares the #include lines with them.
# LIBRARIES are private dependencies, the subfolder WITHOUT is left to other targets, and SOURCES replace those of the folder.
# DATA are the shipped folders that it reads at run time. tools/affected reads these declarations too.
function(stepcast_module folder)
  cmake_parse_arguments(module "" "WITHOUT" "LIBRARIES;SOURCES;DATA" ${ARGN})
  get_filename_component(name ${folder} NAME)
  set(sources ${module_SOURCES})
  if(NOT sources)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${folder}/*.cpp ${PROJECT_SOURCE_DIR}/${folder}/*.cu)
  endif()
  if(module_WITHOUT)
    list(FILTER sources EXCLUDE REGEX "/${folder}/${module_WITHOUT}/")
  endif()
  set_property(GLOBAL APPEND PROPERTY stepcast_data_folders ${module_DATA})
  if(joins_modules AND units)
    stepcast_join_module(${name} "${sources}" "${module_LIBRARIES}")
    return()
  endif()
  set(target stepcast_${name})
  list(TRANSFORM module_UNPARSED_ARGUMENTS PREPEND stepcast_ OUTPUT_VARIABLE below)
  add_library(${target} STATIC ${sources})
  target_include_directories(${target} PUBLIC ${PROJECT_SOURCE_DIR})
  target_link_libraries(${target} PUBLIC ${below} PRIVATE ${module_LIBRARIES})
  set_property(GLOBAL PROPERTY stepcast_targets_of_${name} ${target})
  stepcast_developed(${target} ${name})
  if(name IN_LIST separate_modules)
    set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
  elseif(NOT CMAKE_UNITY_BUILD)
    stepcast_optimize(${target} O3)
  elseif(name IN_LIST hot_modules)
    stepcast_optimize(${target} O2)
  else()
    stepcast_optimize(${target} Og)
  endif()
endfunction()

# Makes data files available to the sources: NAME.inc has an EmbeddedFile (sim/base/embedded_file.h) for each file that matches.
# They belong to the module that is declared before them.
include_directories(${PROJECT_BINARY_DIR}/embedded)
function(stepcast_embed name pattern)
  file(GLOB files CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${pattern})
  set(entries "")
  foreach(file ${files})
    file(READ ${file} text)
    get_filename_component(stem ${file} NAME_WE)
    string(APPEND entries "{\"${stem}\", R\"file(${text})file\"},\n")
  endforeach()
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${files})
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/embedded/${name}.inc CONTENT "@entries@" @ONLY)
endfunction()
