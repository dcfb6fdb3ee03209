package task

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

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/passwords"
)

const passwordWarning = "the command seems to have a password (%s); the audit log keeps it for ever"

func (u commands) runCommand() *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a command in a new instance of a service", ArgsUsage: "SERVICE -- COMMAND…",
		Description: "The instance has the same artifact, environment and mounts as the serving ones, but gets no " +
			"traffic. It stops with the session.\n" +
			"The command gets a terminal if both input and output are one. Otherwise all bytes pass unchanged.\n" +
			"A volume that only one instance may use is mounted only with -volumes.\n" +
			"The audit log records the user and the command, not the input. The exit code is that of the command.\n\n" +
			"Examples:\n  instar run shop -- sh\n  instar run db -- psql app < dump.sql\n" +
			"  instar service scale db 0 -wait\n  instar run -volumes db -- sh",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "volumes", Usage: "mount all volumes of a stopped service; it starts no instance meanwhile"},
			ui.ReasonFlag(),
		},
		Action: connect.Action(u.session),
	}
}

// serviceAndCommand returns the arguments SERVICE -- COMMAND… without the dashes.
func serviceAndCommand(c *cli.Context) ([]string, error) {
	args := c.Args().Slice()
	if len(args) > 1 && args[1] == "--" {
		args = append(args[:1:1], args[2:]...)
	} else if c.IsSet("yes") { // it may be meant for the command
		return nil, ui.Usage("with -yes or -y, the command must follow --").
			WithHint("instar %s SERVICE -- apt-get install -y curl", c.Command.Name)
	}
	if len(args) < 2 {
		return nil, ui.Usage("expected a service and a command").WithHint("instar %s SERVICE -- sh", c.Command.Name)
	}
	return args, nil
}

func (u commands) session(c *cli.Context, api *client.Client) error {
	args, err := serviceAndCommand(c)
	if err != nil {
		return err
	}

	run, err := api.OpenSessionAs(c.Context, connect.Write(c), args[0], core.Session{
		Command: args[1:], Volumes: c.Bool("volumes"), Pipes: !u.CanPrompt,
	})
	if err != nil {
		return err
	}

	password := passwords.InCommand(args[1:])
	if password != "" { // a refusal would break scripts
		u.SayWarnings([]string{fmt.Sprintf(passwordWarning+". Change it, and pass the next one as input", password)})
	} else {
		u.sayRecorded(args[2:])
	}
	if len(run.Warnings) > 0 {
		u.SayWarnings(run.Warnings)
		u.SayErr("  to work on the data, stop the service, then: instar run -volumes %s -- COMMAND\n", run.Service)
	}

	connectTo := u.attach
	switch {
	case run.Pipes:
		connectTo = u.attachPipes
	case !u.CanPrompt:
		u.SayWarnings([]string{"the command gets a terminal, because a member or the compute driver is too old for pipes. " +
			"Its input and output may be changed, so do not trust it with a dump"})
	}
	if err := connectTo(c.Context, api, &run); err != nil {
		return err
	}
	run, err = u.awaitTask(c.Context, api, &run)
	if err != nil {
		return err
	}
	switch result := run.Result(); {
	case run.State == core.TaskSucceeded:
		return nil
	case result.Code != nil:
		return ui.ExitWith(*result.Code) // the command has printed its error
	default:
		return ui.Failed("the session has ended: %s", table.Clean(result.Message))
	}
}

// attachPipes connects standard input, output and error with a session.
func (u commands) attachPipes(ctx context.Context, api *client.Client, run *core.TaskRun) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	return api.SessionPipes(ctx, run, u.pipeInput(ctx, cancel), u.writeOutput)
}

// attach connects the terminal, or standard input and output, with a session.
func (u commands) attach(ctx context.Context, api *client.Client, run *core.TaskRun) error {
	var terminal *os.File
	var size core.TerminalInput
	if u.CanPrompt {
		terminal, _ = u.In.(*os.File)
		size = sizeOf(terminal)
	}
	shown, err := api.SessionOutput(ctx, run, size)
	if err != nil {
		return err
	}
	defer func() { _ = shown.Close() }() // reading the stream reports its errors
	var out io.Writer = &u.Result        // the program of a session may control the terminal
	if terminal != nil {
		before, err := term.MakeRaw(int(terminal.Fd()))
		if err != nil {
			return fmt.Errorf("prepare the terminal: %w", err)
		}
		defer func() { _ = term.Restore(int(terminal.Fd()), before) }()
	} else if !u.IsTerminal {
		out = plainLines{out}
	}
	typing, cancel := context.WithCancel(ctx)
	defer cancel()
	go sendInput(typing, api, run, u.In, terminal)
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
	var keys ui.FileKeys
	for {
		buffer := make([]byte, 4<<10)
		n, err := in.Read(buffer)
		next := buffer[:n]
		if isFile {
			next = keys.Encode(next)
		}
		if err != nil {
			next = append(next, keys.End()...)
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

// plainLines replaces the line ends of a terminal with those of a file.
type plainLines struct{ to io.Writer }

// Write implements io.Writer.
func (p plainLines) Write(data []byte) (int, error) {
	_, err := p.to.Write(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")))
	return len(data), err
}
