package task

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/passwords"
)

func (u commands) execCommand() *cli.Command {
	return &cli.Command{
		Name: "exec", Usage: "run a command in a serving container", ArgsUsage: "SERVICE -- COMMAND…",
		Description: "The command gets a terminal if both input and output are one. Otherwise all bytes pass unchanged.\n" +
			"Afterwards the instance is checked for drift. The exit code is that of the command.\n" +
			"The audit log records the user, the command with its arguments, and its exit code, not the input.\n" +
			"Requires the role admin, or a token with -allow exec.\n\n" +
			"Examples:\n  instar exec -user postgres db -- pg_dump -Fc shop > shop.dump\n" +
			"  instar exec -user postgres db -- pg_restore -d shop < shop.dump",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "instance", Usage: "run in this `INSTANCE` of the service"},
			&cli.StringFlag{Name: "user", Usage: "run as this `USER` of the container"},
			&cli.BoolFlag{Name: "public", Usage: "run a command that seems to have a password, although it is recorded"},
			ui.ReasonFlag(),
		},
		Action: connect.Action(u.exec),
	}
}

func (u commands) exec(c *cli.Context, api *client.Client) error {
	args, err := serviceAndCommand(c)
	if err != nil {
		return err
	}

	password := passwords.InCommand(args[1:])
	if password != "" && !c.Bool("public") {
		return ui.Usage(passwordWarning, password).
			WithHint("pass it as input, or use a variable of the container: sh -c '… $NAME'. If it is none: -public")
	}
	if !c.Bool("public") {
		u.sayRecorded(args[2:])
	}

	last, err := u.connectExec(c, api, args[0], args[1:])
	if err != nil {
		return err
	}
	u.SayWarnings(last.Warnings)
	if last.Exit.Code != 0 {
		return ui.ExitWith(last.Exit.Code) // the command has printed its error
	}
	return nil
}

// mayBeSecretRE matches far more arguments than passwords.InCommand, so it never refuses a command.
var mayBeSecretRE = regexp.MustCompile(`(?i)pass|pwd|secret|token|key|auth|identified|:\S+@|(^|\s)-[paw]`)

// sayRecorded says that the audit log keeps arguments. Scripts hear that only if one may be a password, because their
// output is otherwise that of the command.
func (u commands) sayRecorded(arguments []string) {
	if u.IsTerminal && len(arguments) > 0 || slices.ContainsFunc(arguments, mayBeSecretRE.MatchString) {
		u.SayErr("note: the arguments are recorded in the audit log; pass passwords as input\n")
	}
}

// connectExec runs a command with the terminal, or with standard input and output. It returns the last output.
func (u commands) connectExec(
	c *cli.Context, api *client.Client, service string, command []string,
) (last core.ExecOutput, err error) {
	ctx, cancel := context.WithCancelCause(c.Context)
	defer cancel(nil)
	exec := core.Exec{Command: command, Instance: c.String("instance"), User: c.String("user")}

	var terminal *os.File
	if u.CanPrompt {
		terminal, _ = u.In.(*os.File)
	}
	if terminal != nil {
		before, err := term.MakeRaw(int(terminal.Fd()))
		if err != nil {
			return last, fmt.Errorf("prepare the terminal: %w", err)
		}
		defer func() { _ = term.Restore(int(terminal.Fd()), before) }()
		exec.Terminal = true
	}

	in := u.pipeInput(ctx, cancel)
	if terminal != nil {
		go sendSizes(ctx, terminal, in)
	}
	err = api.Exec(ctx, connect.Write(c), service, exec, in, func(out core.ExecOutput) error {
		last = out
		return u.writeOutput(out)
	})
	return last, err
}

// pipeInput begins to read standard input. It calls fail if that breaks, because the command must not see its end then.
func (u commands) pipeInput(ctx context.Context, fail context.CancelCauseFunc) chan core.ExecInput {
	in := make(chan core.ExecInput, 32) // a pipe has small parts, which are sent together
	go func() {
		if err := sendBytes(ctx, u.In, in); err != nil {
			fail(fmt.Errorf("read the input: %w", err))
		}
	}()
	return in
}

func (u commands) writeOutput(out core.ExecOutput) error {
	_, _ = u.Err.Write(out.Stderr) // an error could not be shown
	_, err := u.Result.Write(out.Stdout)
	return err
}

// sendBytes passes input on unchanged.
func sendBytes(ctx context.Context, from io.Reader, in chan<- core.ExecInput) error {
	buffer := make([]byte, 512<<10)
	for next := (core.ExecInput{}); !next.End; {
		n, err := from.Read(buffer)
		next.Data, next.End = slices.Clone(buffer[:n]), errors.Is(err, io.EOF)
		if err != nil && !next.End {
			return err
		}

		select {
		case in <- next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// sendSizes sends the size of a terminal, and each change of it.
func sendSizes(ctx context.Context, terminal *os.File, in chan<- core.ExecInput) {
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, syscall.SIGWINCH)
	defer signal.Stop(resized)

	for ctx.Err() == nil {
		select {
		case in <- core.ExecInput{TerminalInput: sizeOf(terminal)}:
		case <-ctx.Done():
		}
		select {
		case <-resized:
		case <-ctx.Done():
		}
	}
}
