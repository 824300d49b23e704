#compdef stepcast
# Completion of stepcast for zsh: a file called _stepcast in a folder of $fpath.
_stepcast_names() {
  compadd -- ${(f)"$(__LIST_NAMES__)"}
  _files
}
_stepcast() {
  if (( CURRENT == 2 )); then
    local -a commands=(
      __COMMANDS__
    )
    _describe command commands
    return
  fi
  shift words
  (( CURRENT-- ))
  case $words[1] in
    # __CASES__
  esac
}
if [[ $funcstack[1] == _stepcast ]]; then _stepcast "$@"; else compdef _stepcast stepcast; fi
