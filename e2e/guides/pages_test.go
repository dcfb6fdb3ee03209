package guides

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The tests in pages_*_test.go start where the reader of a page of the guide does: in an empty folder, with what the
// page lists. They take its files and commands from the page.

// terminal is the shell of a reader.
type terminal struct {
	t     *testing.T
	shell *harness.Shell
}

// newTerminal starts a shell on a machine, in an empty folder called shop.
func newTerminal(t *testing.T, enter func([]string) []string, env ...string) terminal {
	home := t.TempDir()
	args := enter([]string{"bash"})
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = filepath.Join(home, "shop")
	path := harness.Built.Bin + ":" + os.Getenv("PATH")
	cmd.Env = append([]string{"HOME=" + home, "LANG=C.UTF-8", "PATH=" + path}, env...)
	harness.FailOn(t, os.Mkdir(cmd.Dir, 0o755))
	return terminal{t: t, shell: harness.StartShell(t, cmd)}
}

// try types a command. It gets no input, because that would be the next commands.
func (r terminal) try(command string) (status, output string) {
	r.t.Helper()
	return r.shell.Type("{ " + command + "\n} </dev/null")
}

func (r terminal) do(command string) string {
	r.t.Helper()
	status, out := r.try(command)
	if status != "0" {
		r.t.Fatalf("$ %s\nexit status %s\n%s", command, status, out)
	}
	return out
}

func (r terminal) write(file, text string) {
	r.t.Helper()
	r.do("cat >" + file + " <<'END'\n" + text + "\nEND")
}

// sees types a command of a page, which must print what the page shows.
func (r terminal) sees(s harness.Step) {
	r.t.Helper()
	if status, out := r.try(s.Command); !s.Pattern().MatchString(out) {
		r.t.Fatalf("$ %s\nexit status %s\n%s\nbut the page shows:\n%s", s.Command, status, out, strings.Join(s.Output, "\n"))
	}
}

// await repeats a command until its output matches a pattern, and returns the groups of the match.
func (r terminal) await(command, pattern string) (groups []string) {
	r.t.Helper()
	var out string
	defer func() {
		if groups == nil {
			r.t.Logf("$ %s\n%s", command, out)
		}
	}()
	waittest.Until(r.t, command+" prints "+pattern, func() bool {
		_, out = r.try(command)
		groups = regexp.MustCompile(pattern).FindStringSubmatch(out)
		if groups == nil {
			_ = retry.Pause(r.t.Context(), 500*time.Millisecond) // each attempt starts a program
		}
		return groups != nil
	})
	return groups
}

// page is the text of a page of the manual.
type page struct {
	t          *testing.T
	file, text string
}

func openPage(t *testing.T, file string) page {
	text, err := os.ReadFile(filepath.Join(harness.Built.Repository, "docs", file))
	harness.FailOn(t, err)
	return page{t: t, file: "docs/" + file, text: string(text)}
}

func (p page) find(pattern string) string {
	p.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(p.text)
	if found == nil {
		p.t.Fatalf("%s has nothing like %s", p.file, pattern)
	}
	return found[1]
}

// block returns the first block of a language. One in a list keeps the indentation of that list.
func (p page) block(language string) string {
	p.t.Helper()
	return p.find("(?s)```" + language + "\n(.*?)```")
}

// code returns the first piece of code in a sentence or a table that has a beginning.
func (p page) code(beginning string) string {
	p.t.Helper()
	return p.find("`(" + regexp.QuoteMeta(beginning) + "[^`]*)`")
}

func (p page) steps(section string, least int) []harness.Step {
	p.t.Helper()
	return harness.Tour(p.t, p.file, section, least)
}
