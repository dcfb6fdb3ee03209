_instard() {
  local line=${COMP_LINE:0:COMP_POINT} candidate
  local word=${line##*[[:space:]]}
  local kept=${word%"$2"} # bash replaces only what follows the last = or :
  COMPREPLY=()
  while IFS= read -r candidate; do
    COMPREPLY+=("${candidate#"$kept"}")
  done < <(command instard __complete -- "$line" 2>/dev/null </dev/null)
}
complete -o bashdefault -o default -F _instard instard
