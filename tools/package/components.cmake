# The record of which optional components a build has, components.tsv in the build folder. tools/quickstart prints it,
# and the program reads it to explain what is missing (kernels/runtime/live/build_record.h). A line has four
# tab-separated fields: the component, "built" or "left out", a description or the reason, and the fix.

# Records a component that is built.
function(stepcast_built component description)
  message(STATUS "${component}: ${description}")
  set_property(GLOBAL APPEND_STRING PROPERTY STEPCAST_COMPONENTS "${component}\tbuilt\t${description}\t\n")
endfunction()

# Records a component that is left out. `fix` is an instruction, such as "install libpng-dev".
function(stepcast_left_out component reason fix)
  message(STATUS "${component} is left out: ${reason}; ${fix}")
  set_property(GLOBAL APPEND_STRING PROPERTY STEPCAST_COMPONENTS "${component}\tleft out\t${reason}\t${fix}\n")
endfunction()

# Records a component that is left out because the CMake option `option` is off.
function(stepcast_turned_off component option)
  stepcast_left_out("${component}" "the CMake option ${option} is off" "configure with -D${option}=ON")
endfunction()

function(stepcast_write_components)
  get_property(lines GLOBAL PROPERTY STEPCAST_COMPONENTS)
  file(WRITE ${PROJECT_BINARY_DIR}/components.tsv "${lines}")
endfunction()
