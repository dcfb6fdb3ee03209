package guides

import (
	"io"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/cmd/clitest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

const terminalColumns = 80

// On a narrow terminal, no word is split and no hint is cut. With -v, the log has the screens.
func TestOutputOnATerminal(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	r := newReader(t)
	r.instar = r.onTerminal

	r.run(2, "plan shop.hcl")
	r.run(1, "plan shop.hcl -var memory=much")
	r.run(0, "apply -yes shop.hcl")
	r.buildShop("3.0.1-2")
	out := r.run(0, "apply -yes shop.hcl -var banner=sale -var count=1 -reason spring")
	r.run(0, "status")
	r.typeHint(r.typeHint(out, ": "), "for the former one: ")
	r.run(0, "wait shop")
	r.run(0, "rollback shop")
	r.typeHint(r.run(1, "apply -yes shop.hcl -var path=/missing -var wait=5s"), "more: ")
	r.typeHint(r.run(0, "status"), "details: ")
	r.run(0, "service retire shop -wait")

	r.patch()
	r.restore()
	r.scale()
	r.audit()
}

// onTerminal runs the client, and returns its exit code and what stays on the screen.
func (r *reader) onTerminal(args ...string) (int, string) {
	master, slave := clitest.OpenTerminal(r.T)
	harness.FailOn(r.T, unix.IoctlSetWinsize(int(slave.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: terminalColumns}))
	cmd := exec.CommandContext(r.Context(), r.Node.Binary("instar"), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = r.Node.Environment(), slave, slave
	harness.FailOn(r.T, cmd.Start())
	harness.FailOn(r.T, slave.Close())
	written, _ := io.ReadAll(master) // a terminal ends with an error
	_ = cmd.Wait()                   // the caller judges the code

	screen, _, _ := strings.Cut(screenAfter(string(written)), "\nThe record as it is stored")
	for line := range strings.SplitSeq(screen, "\n") {
		// A path cannot be broken, and that of a test may be long.
		if utf8.RuneCountInString(line) > terminalColumns && !strings.Contains(line, r.dir) {
			r.Errorf("this line is wider than the terminal: %s", line)
		}
	}
	return cmd.ProcessState.ExitCode(), screen
}

var terminalInput = regexp.MustCompile(`\x1b\[([\d;]*)(\w)|\n|[^\x1b\r\n]+`)

// screenAfter interprets the escape sequences that the client uses.
func screenAfter(written string) string {
	lines, row := []string{""}, 0
	for _, m := range terminalInput.FindAllStringSubmatch(written, -1) {
		switch {
		case m[0] == "\n":
			lines = append(lines, "")
			row++
		case m[2] == "":
			lines[row] += m[0]
		case m[2] == "A":
			up, _ := strconv.Atoi(m[1]) // it has only digits
			row -= up
		case m[2] == "G", m[1]+m[2] == "2K":
			lines[row] = ""
		case m[2] == "J":
			lines = append(lines[:row], "")
		}
	}
	return strings.Join(lines[:row+1], "\n")
}
