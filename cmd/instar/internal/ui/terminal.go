// Package ui is the input and output of the client: arguments, the terminal, documents for programs, errors and their
// exit codes, and the texts that several subjects print.
package ui

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// UI is the input and output of a command, and what the terminal can do.
type UI struct {
	In         io.Reader
	Out, Err   io.Writer   // for people: a terminal gets no control characters except those of Style
	Result     result      // for programs
	Style      table.Style // of Out
	errStyle   table.Style // of Err
	IsTerminal bool        // Out is a terminal: live progress, prompts
	CanPrompt  bool        // In is a terminal as well
}

// New returns the UI for the standard streams of a command.
func New(in io.Reader, out, errOut io.Writer) *UI {
	u := &UI{In: in, Out: out, Err: table.Guard(errOut), Result: result{Stdout: out}, IsTerminal: isTerminal(out)}
	u.errStyle = table.Style{Color: isTerminal(errOut) && wantsColor(), Guarded: true}
	if u.IsTerminal {
		u.Out, u.Style = table.Guard(out), table.Style{Color: wantsColor(), Guarded: true}
	}
	if f, ok := out.(*os.File); ok && u.IsTerminal {
		u.Style.Columns, _, _ = term.GetSize(int(f.Fd())) // 0 if it is unknown
	}
	if f, ok := errOut.(*os.File); ok {
		u.errStyle.Columns, _, _ = term.GetSize(int(f.Fd())) // 0 if it is no terminal
	}
	if f, ok := in.(*os.File); ok {
		u.CanPrompt = u.IsTerminal && term.IsTerminal(int(f.Fd()))
	}
	return u
}

// wantsColor honours no-color.org and terminals that cannot paint.
func wantsColor() bool { return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" }

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Say prints text for people. It ignores errors of the terminal: there is no other place to report them.
func (u *UI) Say(format string, args ...any) { fmt.Fprintf(u.Out, format, args...) }

// Tell is Say for whole lines of sentences, which it fits to the width of a terminal.
func (u *UI) Tell(format string, args ...any) {
	u.Say("%s", u.Style.Wrap(fmt.Sprintf(format, args...)))
}

// TellErr is Tell for standard error.
func (u *UI) TellErr(format string, args ...any) {
	u.SayErr("%s", u.errStyle.Wrap(fmt.Sprintf(format, args...)))
}

// SayDone is Tell for a success: it puts a check mark in front.
func (u *UI) SayDone(format string, args ...any) {
	u.Tell("%s %s", u.Style.Good("✔"), fmt.Sprintf(format, args...))
}

// SayErr is Say for standard error.
func (u *UI) SayErr(format string, args ...any) { fmt.Fprintf(u.Err, format, args...) }

// Confirm asks for confirmation unless the flag -yes is set. Without a terminal it refuses.
func (u *UI) Confirm(c *cli.Context, question string) error {
	if c.Bool("yes") {
		return nil
	}
	if !u.CanPrompt {
		return Usage("%s needs a confirmation, but the input is not a terminal: %s", c.Command.HelpName, question).
			WithHint("check the question, then repeat the command with -yes")
	}
	yes, err := u.Ask(question)
	if err == nil && !yes {
		err = Failed("nothing was changed")
	}
	return err
}

// Ask asks a question on the terminal. Only y and yes mean yes.
func (u *UI) Ask(question string) (yes bool, err error) {
	u.Say("%s [y/N] ", question)
	answer, err := bufio.NewReader(u.In).ReadString('\n')
	if err != nil && answer == "" {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

// Waiting shows on a terminal what the command waits for, and how long already, until the returned function is called.
func (u *UI) Waiting(what string) (done func()) {
	if !u.IsTerminal || u.Result.isForPrograms() {
		return func() {}
	}
	return u.Progress(func() string { return what })
}

// Progress is Waiting with a text that changes. Without a terminal, it prints a line every 10 seconds.
func (u *UI) Progress(text func() string) (done func()) {
	if !u.IsTerminal || u.Result.isForPrograms() {
		return repeat(10*time.Second, func() { u.SayErr("%s\n", text()) })
	}
	const step = 100 * time.Millisecond
	began := time.Now()
	stop := repeat(step, func() {
		u.Say(u.Style.Own("\x1b[G%s %s … %s\x1b[K"), u.Style.Faint("●"), text(), time.Since(began).Round(step))
	})
	return sync.OnceFunc(func() {
		stop()
		u.Say("%s", u.Style.Own("\x1b[G\x1b[K"))
	})
}

// repeat calls show at an interval. No call runs after stop has returned.
func repeat(interval time.Duration, show func()) (stop func()) {
	stopped := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(interval):
				show()
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopped)
		group.Wait()
	})
}

// TerminalWidth is the current width of standard output; 80 if it is unknown.
func TerminalWidth() int {
	if width, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil && width > 20 {
		return width
	}
	return 80
}

// explainAfter is how long a plan or an apply may take without output.
// The log of a pipeline gets the line only if something probably hangs.
const (
	explainAfter      = 3 * time.Second
	explainInLogAfter = 20 * time.Second
)

// ExplainDelay tells the user that the node reads the artifacts of a set, if stop is not called soon. A directory with
// tens of thousands of files takes a while, and a server may not answer.
func (u *UI) ExplainDelay(set *core.Set) (stop func()) {
	var sources []string
	for i := range set.Services {
		if source := set.Services[i].Spec.Artifact.Source; source != "" && !slices.Contains(sources, source) {
			sources = append(sources, source)
		}
	}
	after := explainAfter
	if !u.IsTerminal {
		after = explainInLogAfter
		sources = slices.DeleteFunc(sources, filepath.IsAbs) // a busy machine is slow to read its own files, too
	}
	if len(sources) == 0 {
		return func() {}
	}
	text := strings.Join(sources, ", ")
	if len(sources) > 3 {
		text = "the artifacts"
	}
	printed := make(chan struct{})
	timer := time.AfterFunc(after, func() {
		u.SayErr("reading %s …\n", table.Clean(text))
		close(printed)
	})
	return func() {
		if !timer.Stop() {
			<-printed
		}
	}
}
