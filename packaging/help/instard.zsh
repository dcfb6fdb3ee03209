#compdef instard
_instard() {
  local -a candidates
  candidates=(${(f)"$(command instard __complete -- "${(j: :)words[1,CURRENT-1]} $PREFIX" 2>/dev/null </dev/null)"})
  compadd -a candidates || _files
}
if [[ $funcstack[1] == _instard ]]; then
  _instard "$@" # loaded from $fpath
else
  compdef _instard instard
fi
