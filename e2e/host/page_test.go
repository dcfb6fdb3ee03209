package host_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/cmd/clitest"
)

const sudoPassword = "open-says-me"

var (
	pageFile    = regexp.MustCompile("(?s)```\\w+\n# (\\S+)\n(.*?)```")
	pageCommand = regexp.MustCompile("(?m)^\\$ (.*)\n((?:[^$`].*\n)*)")
	listIndent  = regexp.MustCompile(`(?m)^   `)

	usesSudo       = regexp.MustCompile(`sudo|instar cluster (up|configure)`)
	passwordPrompt = regexp.MustCompile(`(?i)password for [^:\n]*: `)
	// invisible matches escape sequences, and the progress that a later text overwrites.
	invisible = regexp.MustCompile(`(?m)^.*(\r|\x1b\[G)|\x1b\[[0-9;?]*[a-zA-Z]`)
)

// step is a command of a page, with the output that the page shows.
type step struct{ command, output string }

// requirePassword makes sudo ask. It also removes the greeting of the shell, with which scp does not work.
func (s *server) requirePassword() {
	s.run("echo ops:" + sudoPassword + " | chpasswd; echo 'ops ALL=(ALL) ALL' >/etc/sudoers.d/ops; rm /home/ops/.bashrc")
}

// openPage adds the files of a page of the manual to the project, and returns its commands.
func (n *internet) openPage(name string) (steps []step) {
	text, err := os.ReadFile(filepath.Join(n.repository, "docs", name))
	failOn(n.t, err)
	page := listIndent.ReplaceAllString(string(text), "")

	for _, file := range pageFile.FindAllStringSubmatch(page, -1) {
		path := filepath.Join(n.dir, "shop", file[1])
		before, _ := os.ReadFile(path) // most are new
		failOn(n.t, os.MkdirAll(filepath.Dir(path), 0o755))
		failOn(n.t, os.WriteFile(path, append(before, file[2]...), 0o600))
	}

	for _, found := range pageCommand.FindAllStringSubmatch(page, -1) {
		steps = append(steps, step{command: found[1], output: found[2]})
	}
	return steps
}

// follow runs a command in the project, and compares its output with the page.
func (l *laptop) follow(s step) {
	l.t.Helper()
	began := time.Now()
	var out string
	if usesSudo.MatchString(s.command) {
		var err error
		out, err = l.runAtTerminal(s.command, sudoPassword)
		failOn(l.t, err)
	} else {
		out = l.run("cd shop; " + s.command)
	}
	l.t.Logf("that took %s", time.Since(began).Round(time.Second))

	shown := strings.NewReplacer("\n…\n", `\n(?s:.*)`, "…", ".*").Replace(regexp.QuoteMeta("\n" + s.output))
	if !regexp.MustCompile("^" + shown + "$").MatchString("\n" + out) {
		l.t.Errorf("the page shows another output:\n%s", s.output)
	}
}

// runAtTerminal runs a command in the project, types a password at each prompt, and returns what the screen shows.
func (l *laptop) runAtTerminal(command, password string) (string, error) {
	l.t.Helper()
	keyboard, terminal := clitest.OpenTerminal(l.t)
	failOn(l.t, unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 250}))
	cmd := l.command("cd shop; " + command)
	cmd.Env = append(cmd.Env, "TERM=xterm", "LANG=C.UTF-8")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	failOn(l.t, cmd.Start())
	failOn(l.t, terminal.Close())

	var printed []byte
	answers, chunk := 0, make([]byte, 4096)
	for {
		count, err := keyboard.Read(chunk)
		if err != nil { // the command has closed the terminal
			break
		}
		printed = append(printed, chunk[:count]...)
		if len(passwordPrompt.FindAll(printed, -1)) > answers {
			fmt.Fprint(keyboard, password+"\r")
			answers++
		}
	}

	screen := invisible.ReplaceAllString(regexp.MustCompile(`\r+\n`).ReplaceAllString(string(printed), "\n"), "")
	l.t.Logf("$ %s\n%s", command, screen)
	if strings.Contains(string(printed), password) || strings.Contains(string(printed), proxyPassword) {
		l.t.Error("the terminal has shown a password")
	}

	// A spinner must not overwrite the question.
	if shown := passwordPrompt.FindAllString(screen, -1); strings.HasPrefix(command, "instar") && len(shown) != 1 {
		l.t.Errorf("want one question for the password, and the screen has %q", shown)
	}
	return screen, cmd.Wait()
}
