# shellcheck shell=bash
# shellcheck disable=SC1007 # Two local variables start empty.
#: script
# Completion of stepcast for bash: source it, or put it into share/bash-completion/completions/.
_stepcast() {
  local word=${COMP_WORDS[COMP_CWORD]} words= category=
  if [ "$COMP_CWORD" -eq 1 ]; then
    words=__COMMANDS__
  else case "${COMP_WORDS[1]} ${COMP_WORDS[COMP_CWORD-1]}" in
    # __CASES__
  esac fi
  [ -z "$category" ] || words=$(__LIST_NAMES__)
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o default -F _stepcast stepcast
