package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/table"
)

// ui is the input and output of a command, and what the terminal can do.
type ui struct {
	in       io.Reader
	out, err io.Writer   // for people: a terminal gets no control characters except those of style
	result   result      // for programs
	style    table.Style // of out
	terminal bool        // out is a terminal: live progress, prompts
	prompts  bool        // in is a terminal as well
}

func newUI(in io.Reader, out, errOut io.Writer) *ui {
	u := &ui{in: in, out: out, err: table.Guard(errOut), result: result{stdout: out}, terminal: isTerminal(out)}
	if u.terminal {
		u.out, u.style = table.Guard(out), table.Style{Color: wantsColor(), Guarded: true}
	}
	if f, ok := in.(*os.File); ok {
		u.prompts = u.terminal && term.IsTerminal(int(f.Fd()))
	}
	return u
}

// wantsColor honours no-color.org and terminals that cannot paint.
func wantsColor() bool { return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" }

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// say prints text for people. It ignores errors of the terminal: there is no other place to report them.
func say(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }

// agreed asks for confirmation unless the flag -yes is set. Without a terminal it refuses.
func (u *ui) agreed(c *cli.Context, question string) error {
	if c.Bool("yes") {
		return nil
	}
	if !u.prompts {
		return usage("%s needs a confirmation, but the input is not a terminal: %s", c.Command.HelpName, question).
			withHint("check the question, then repeat the command with -yes")
	}
	yes, err := u.ask(question)
	if err == nil && !yes {
		err = &exitError{code: exitFailed, message: "nothing was changed"}
	}
	return err
}

// ask asks a question on the terminal. Only y and yes mean yes.
func (u *ui) ask(question string) (yes bool, err error) {
	say(u.out, "%s [y/N] ", question)
	answer, err := bufio.NewReader(u.in).ReadString('\n')
	if err != nil && answer == "" {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

// waiting shows on a terminal what the command waits for, and how long already, until the returned function is called.
func (u *ui) waiting(what string) (done func()) {
	if !u.terminal || u.result.isForPrograms() {
		return func() {}
	}
	began, stop := time.Now(), make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				say(u.out, "%s", u.style.Own("\x1b[G\x1b[K"))
				return
			case now := <-tick.C:
				say(u.out, u.style.Own("\x1b[G%s %s … %s\x1b[K"), u.style.Faint("●"), what, now.Sub(began).Round(100*time.Millisecond))
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stop)
		group.Wait()
	})
}

// terminalWidth is the current width of standard output; 80 if it is unknown.
func terminalWidth() int {
	if width, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil && width > 20 {
		return width
	}
	return 80
}
