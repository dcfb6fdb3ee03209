#compdef instar
_instar() {
  local -a candidates
  candidates=(${(f)"$(command instar __complete -- "${(j: :)words[1,CURRENT-1]} $PREFIX" 2>/dev/null </dev/null)"})
  compadd -a candidates || _files
}
if [[ $funcstack[1] == _instar ]]; then
  _instar "$@" # loaded from $fpath
else
  compdef _instar instar
fi
