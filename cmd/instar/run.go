package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) runCommand() *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a command in a new instance of a service, with a terminal", ArgsUsage: "SERVICE -- COMMAND…",
		Description: "The instance has the same artifact, environment and mounts as the serving ones, but gets no traffic. It stops with the session.\n" +
			"The audit log records the user and the command, not the input. The exit code is that of the command.\n\nExample:\n  instar run shop -- sh",
		Flags: []cli.Flag{reasonFlag()}, Action: connected(u.session),
	}
}

func (u *ui) session(c *cli.Context, api *client.Client) error {
	args := c.Args().Slice()
	if len(args) > 1 && args[1] == "--" {
		args = append(args[:1:1], args[2:]...)
	} else if c.IsSet("yes") { // it may be meant for the command
		return usage("with -yes or -y, the command must follow --").withHint("instar run SERVICE -- apt-get install -y curl")
	}
	if len(args) < 2 {
		return usage("expected a service and a command").withHint("instar run SERVICE -- sh")
	}
	run, err := api.OpenSession(c.Context, writeOptions(c), args[0], args[1:])
	if err != nil {
		return err
	}
	if err := u.attach(c.Context, api, &run); err != nil {
		return err
	}
	if run, err = u.awaitTask(c.Context, api, &run); err != nil {
		return err
	}
	switch result := run.Result(); {
	case run.State == core.TaskSucceeded:
		return nil
	case result.Code != nil:
		return &exitError{code: *result.Code} // the command has printed its error
	default:
		return &exitError{code: exitFailed, message: "the session has ended: " + table.Clean(result.Message)}
	}
}

// attach connects the terminal, or standard input and output, with a session.
func (u *ui) attach(ctx context.Context, api *client.Client, run *core.TaskRun) error {
	var terminal *os.File
	var size core.TerminalInput
	if u.prompts {
		terminal, _ = u.in.(*os.File)
		size = sizeOf(terminal)
	}
	shown, err := api.SessionOutput(ctx, run, size)
	if err != nil {
		return err
	}
	defer func() { _ = shown.Close() }() // reading the stream reports its errors
	var out io.Writer = &u.result        // the program of a session may control the terminal
	if terminal != nil {
		before, err := term.MakeRaw(int(terminal.Fd()))
		if err != nil {
			return fmt.Errorf("prepare the terminal: %w", err)
		}
		defer func() { _ = term.Restore(int(terminal.Fd()), before) }()
	} else if !u.terminal {
		out = plainLines{out}
	}
	typing, cancel := context.WithCancel(ctx)
	defer cancel()
	go sendInput(typing, api, run, u.in, terminal)
	if _, err := io.Copy(out, shown); err != nil && ctx.Err() == nil {
		return core.Errorf(core.CodeUnavailable, "the connection to the session is lost: %w", err)
	}
	return ctx.Err()
}

func sizeOf(terminal *os.File) core.TerminalInput {
	columns, rows, err := term.GetSize(int(terminal.Fd()))
	if err != nil {
		return core.TerminalInput{}
	}
	return core.TerminalInput{Rows: rows, Columns: columns}
}

// sendInput sends the input and changes of the terminal's size to the session, until ctx ends.
func sendInput(ctx context.Context, api *client.Client, run *core.TaskRun, in io.Reader, terminal *os.File) {
	typed, resized := make(chan []byte), make(chan os.Signal, 1)
	if terminal != nil {
		signal.Notify(resized, syscall.SIGWINCH)
		defer signal.Stop(resized)
	}
	go readInput(ctx, in, terminal == nil, typed)
	for {
		var next core.TerminalInput
		select {
		case next.Data = <-typed:
		case <-resized:
			next = sizeOf(terminal)
		case <-ctx.Done():
			return
		}
		if api.SessionInput(ctx, run, next) != nil {
			return // reading the output reports the error
		}
	}
}

// readInput reads from a terminal or a file.
func readInput(ctx context.Context, in io.Reader, isFile bool, typed chan<- []byte) {
	var keys fileKeys
	for {
		buffer := make([]byte, 4<<10)
		n, err := in.Read(buffer)
		next := buffer[:n]
		if isFile {
			next = keys.encode(next)
		}
		if err != nil {
			next = append(next, keys.end()...)
		}
		select {
		case typed <- next:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// Keys with a meaning for a terminal.
const (
	ctrlD = 0x04 // passes the line to the program; at the beginning of a line, it ends the input
	ctrlQ = 0x11 // resumes the output
	ctrlS = 0x13 // stops the output
	ctrlV = 0x16 // the next key has no meaning
)

// maxLine is below Linux's limit for a line of a terminal, beyond which it drops characters.
const maxLine = 2048

// fileKeys converts a file to keys, so that a program reads exactly its bytes from the terminal of a session.
type fileKeys struct{ pending int }

func (k *fileKeys) encode(data []byte) (keys []byte) {
	for _, b := range data {
		if k.pending == maxLine {
			keys, k.pending = append(keys, ctrlD), 0
		}
		if b < ' ' && b != '\n' && b != '\t' || b == 0x7f {
			keys = append(keys, ctrlV)
		}
		keys = append(keys, b)
		k.pending++
		switch b {
		case '\n':
			k.pending = 0
		case ctrlS: // a terminal with a full buffer reacts to it even after ctrlV
			keys = append(keys, ctrlQ)
		}
	}
	return keys
}

// end returns the keys for the end of the file.
func (k *fileKeys) end() []byte {
	if k.pending > 0 {
		return []byte{ctrlD, ctrlD}
	}
	return []byte{ctrlD}
}

// plainLines replaces the line ends of a terminal with those of a file.
type plainLines struct{ to io.Writer }

// Write implements io.Writer.
func (p plainLines) Write(data []byte) (int, error) {
	_, err := p.to.Write(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")))
	return len(data), err
}
