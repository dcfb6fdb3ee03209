package main

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/cmd/clitest"
	"github.com/instarhq/instar/e2e/soak"
)

// inTerminal runs a program in a new terminal, types keys, and returns what the terminal has received until the
// program's end.
func inTerminal(t *testing.T, keys string, command ...string) string {
	t.Helper()
	master, slave := clitest.OpenTerminal(t)
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.Env = append(os.Environ(), "TERM=xterm", "NO_COLOR=", "GORACE=atexit_sleep_ms=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = slave.Close() // the program has its own
	if _, err := master.WriteString(keys); err != nil {
		t.Fatal(err)
	}
	shown, _ := io.ReadAll(master) // it ends with EIO
	_ = cmd.Wait()                 // callers judge the output
	return string(shown)
}

// releasedBashScript is what users of earlier versions have installed.
const releasedBashScript = `_instar() {
  local words=("${COMP_WORDS[@]:0:COMP_CWORD}")
  COMPREPLY=($(compgen -W "$("${words[@]}" --generate-bash-completion 2>/dev/null)" -- "${COMP_WORDS[COMP_CWORD]}"))
}
complete -o bashdefault -o default -F _instar instar
`

func TestTabInShells(t *testing.T) {
	soak.Slow(t)
	f := isolate(t)
	f.Shop(t)
	for name, text := range map[string]string{"released.bash": releasedBashScript, "unique.hcl": ""} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	completed := map[string]string{
		"rollb": "rollback", "rollback sh": "rollback shop", "rollback shop -rea": "rollback shop -reason",
		"apply uni":         "apply unique.hcl",
		"events -service=s": "events -service=shop", "rollback shop -reason zz": "rollback shop -reason zz",
		"-address " + f.URL + " node drain n": "-address " + f.URL + " node drain n1",
	}
	press := func(setup string, want map[string]string, shell ...string) {
		keys := setup + "\n"
		for typed := range want {
			keys += "instar " + typed + "\t\x01printf '%s,' \n" // Ctrl-A: print the line instead of running it
		}
		shown := inTerminal(t, keys+"exit\n", shell...)
		for typed, line := range want {
			if !strings.Contains(shown, "instar,"+strings.ReplaceAll(line, " ", ",")+",") {
				t.Errorf("%s: Tab after %q does not give %q:\n%q", setup, typed, line, shown)
			}
		}
	}
	press("source <(instar completion bash)", completed, "bash", "--norc", "-i")
	press("bindkey -e; autoload compinit; compinit -u -D; source <(instar completion zsh)", completed, "zsh", "-f", "-i")
	press("source released.bash",
		map[string]string{"rollb": "rollback", "service scale shop 0 -reason zz": "service scale shop 0 -reason zz"},
		"bash", "--norc", "-i")
	for typed, line := range completed {
		out, err := exec.CommandContext(t.Context(), "fish",
			"-N", "-c", "instar completion fish | source; complete -C $argv[1]", "instar "+typed).Output()
		got, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\t")
		want := line[strings.LastIndex(line, " ")+1:]
		if typed == line {
			want = ""
		}
		if err != nil || got != want {
			t.Errorf("fish: Tab after %q offers %q, %v; want %q", typed, out, err, want)
		}
	}
	if calls, _ := f.Ops.Calls(); len(calls) > 0 {
		t.Errorf("the Tab key has called %v", calls)
	}
}
