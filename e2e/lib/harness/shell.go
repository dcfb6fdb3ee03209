package harness

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// Step is a command on a page with its expected output. A line … matches any lines, and … in a line any text.
type Step struct {
	Command string
	Output  []string
}

// Tour reads the commands in a section of a page. There must be at least least commands.
func Tour(t *testing.T, file, title string, least int) []Step {
	t.Helper()
	steps := StepsOf(t, file, title)
	if len(steps) < least {
		t.Fatalf("%s has only %d commands under %s", file, len(steps), title)
	}
	return steps
}

// StepsOf reads the commands in a section of a file in the repository.
func StepsOf(t *testing.T, file, title string) []Step {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(Built.Repository, file))
	FailOn(t, err)
	_, section, found := strings.Cut(string(data), "\n## "+title+"\n")
	section, _, ended := strings.Cut(section, "\n## ")
	if !found || !ended {
		t.Fatalf("%s has no section called %s with one after it", file, title)
	}
	var steps []Step
	inside, indent := false, ""
	for line := range strings.Lines(section) {
		if before, _, isFence := strings.Cut(line, "```"); isFence && strings.TrimSpace(before) == "" {
			indent = before // of a block in a list
		}
		line = strings.TrimPrefix(strings.TrimRight(line, "\n"), indent)
		command, isCommand := strings.CutPrefix(line, "$ ")
		switch {
		case strings.HasPrefix(line, "```"):
			inside = line == "```console"
		case inside && isCommand:
			steps = append(steps, Step{Command: command})
		case inside && len(steps) > 0:
			last := &steps[len(steps)-1]
			last.Output = append(last.Output, line)
		}
	}
	return steps
}

// Pattern returns the expression that the output must match.
func (s Step) Pattern() *regexp.Regexp {
	var b strings.Builder
	b.WriteString(`^`)
	for _, line := range s.Output {
		if line == "…" {
			b.WriteString(`(?:.*\n)*?`)
			continue
		}
		b.WriteString(strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*") + `\n`)
	}
	return regexp.MustCompile(b.String() + `$`)
}

// Shell is the terminal of the user, with another one for the daemon.
type Shell struct {
	*testing.T
	in     io.Writer
	out    *bufio.Reader
	Env    []string
	Daemon *exec.Cmd
}

// NewShell starts bash in the repository, with more environment variables.
func NewShell(t *testing.T, env ...string) *Shell {
	t.Helper()
	cmd := exec.Command("bash")
	cmd.Dir, cmd.Env = Built.Repository, append(os.Environ(), env...)
	return StartShell(t, cmd)
}

// StartShell starts a command that runs a shell.
func StartShell(t *testing.T, cmd *exec.Cmd) *Shell {
	t.Helper()
	in, err := cmd.StdinPipe()
	FailOn(t, err)
	out, err := cmd.StdoutPipe()
	FailOn(t, err)
	cmd.Stderr = cmd.Stdout
	FailOn(t, cmd.Start())
	s := &Shell{T: t, in: in, out: bufio.NewReader(out), Env: cmd.Env}
	t.Cleanup(func() {
		s.StopDaemon()
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the shell: %v", err)
		}
	})
	return s
}

// Type runs a command and returns its exit status and output.
func (s *Shell) Type(command string) (status, output string) {
	s.Helper()
	const mark = "=== exit status "
	if _, err := fmt.Fprintf(s.in, "%s\necho \"%s$?\"\n", command, mark); err != nil {
		s.Fatal(err)
	}
	var b strings.Builder
	for {
		line, err := s.out.ReadString('\n')
		if err != nil {
			s.Fatalf("$ %s\nended the shell: %v\n%s", command, err, b.String())
		}
		if status, ok := strings.CutPrefix(line, mark); ok {
			return strings.TrimSpace(status), b.String()
		}
		b.WriteString(strings.TrimRight(line, " \n") + "\n")
	}
}

// StopDaemon presses Ctrl-C in the terminal of the daemon.
func (s *Shell) StopDaemon() {
	if s.Daemon == nil {
		return
	}
	if err := s.Daemon.Process.Signal(syscall.SIGINT); err != nil {
		s.Error(err)
	}
	if err := s.Daemon.Wait(); err != nil {
		s.Errorf("instard after Ctrl-C: %v", err)
	}
	s.Daemon = nil
}
