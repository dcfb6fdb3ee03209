package cmdline

import "strings"

// The scripts pass the line up to the cursor as one argument. They call the program by its name: the first word of the
// line could be an alias for a command. Without candidates, they complete files.
var scripts = map[string]string{
	"bash": `_PROGRAM() {
  local line=${COMP_LINE:0:COMP_POINT} candidate
  local word=${line##*[[:space:]]}
  local kept=${word%"$2"} # bash replaces only what follows the last = or :
  COMPREPLY=()
  while IFS= read -r candidate; do
    COMPREPLY+=("${candidate#"$kept"}")
  done < <(command PROGRAM __complete -- "$line" 2>/dev/null </dev/null)
}
complete -o bashdefault -o default -F _PROGRAM PROGRAM
`,
	"zsh": `#compdef PROGRAM
_PROGRAM() {
  local -a candidates
  candidates=(${(f)"$(command PROGRAM __complete -- "${(j: :)words[1,CURRENT-1]} $PREFIX" 2>/dev/null </dev/null)"})
  compadd -a candidates || _files
}
if [[ $funcstack[1] == _PROGRAM ]]; then
  _PROGRAM "$@" # loaded from $fpath
else
  compdef _PROGRAM PROGRAM
fi
`,
	"fish": `function __PROGRAM_complete
    set -l line (commandline -cp | string collect)
    set -l candidates (command PROGRAM __complete -- "$line" 2>/dev/null </dev/null)
    if set -q candidates[1]
        printf '%s\n' $candidates
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c PROGRAM -e
complete -c PROGRAM -f -a '(__PROGRAM_complete)'
`,
}

// Script returns the completion script of a program for bash, zsh or fish.
func Script(program, shell string) (script string, ok bool) {
	script, ok = scripts[shell]
	return strings.ReplaceAll(script, "PROGRAM", program), ok
}
