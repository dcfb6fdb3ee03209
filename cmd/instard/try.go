package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"os/user"
	"path/filepath"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/internal/trial"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/systemd"
)

func tryCommand() *cli.Command {
	return &cli.Command{
		Name: "try", Usage: "restart with another configuration, and undo that unless it is confirmed",
		UsageText: "instard try -reason \"new address\" new.hcl\ninstard try -confirm", ArgsUsage: "FILE",
		Description: "Checks the file, puts it in the place of the configuration, and restarts instard.service. The old " +
			"file returns\nif instard does not start, after the timeout, and after a reboot. " +
			"`instar cluster configure` does this on each machine.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "config", Value: "/etc/instar/instard.hcl", Usage: "the `FILE` that instard.service reads"},
			&cli.DurationFlag{Name: "timeout", Value: 3 * time.Minute, Usage: "how long to wait for the confirmation"},
			&cli.StringFlag{Name: "reason", Usage: "why; kept in the audit log"},
			&cli.BoolFlag{Name: "confirm", Usage: "keep the new file"},
			&cli.BoolFlag{Name: "undo", Usage: "return to the old file now"},
			&cli.StringFlag{Name: "id", Hidden: true},     // of the trial to confirm, undo or watch
			&cli.BoolFlag{Name: "watch", Hidden: true},    // be the guard of the trial
			&cli.BoolFlag{Name: "check", Hidden: true},    // print the problems of FILE as JSON
			&cli.BoolFlag{Name: "stranded", Hidden: true}, // print the services that FILE would not let start, as JSON
			&cli.BoolFlag{Name: "request", Hidden: true},  // read a trial.Request from standard input
		},
		Action: try,
	}
}

func try(c *cli.Context) error {
	// The end of an ssh connection must not stop it between two steps.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGPIPE)

	config, err := filepath.Abs(c.String("config"))
	if err != nil {
		return err
	}
	m, id := trialsOf(config), c.String("id")

	modes := c.NArg()
	for _, flag := range []string{"confirm", "undo", "watch", "request"} {
		if c.Bool(flag) {
			modes++
		}
	}

	switch {
	case modes != 1:
		return usagef("expected one of FILE, -confirm and -undo; flags stand before FILE")
	case c.Bool("confirm"):
		return m.Confirm(id)
	case c.Bool("undo"):
		err := m.Undo(id, or(c.String("reason"), "asked for by "+callerName()))
		if id != "" && errors.Is(err, trial.ErrNone) {
			return nil // the machine was faster than the client
		}
		return err
	case c.Bool("watch"):
		return m.Watch(c.Context, id)
	case c.Bool("check"):
		return json.NewEncoder(c.App.Writer).Encode(problemsOf(validateFile(c.Context, c.Args().First())))
	case c.Bool("stranded"):
		problems, err := findStranded(c.Context, config, c.Args().First())
		if err != nil {
			return err
		}
		return json.NewEncoder(c.App.Writer).Encode(problems)
	case c.Bool("request"):
		var request trial.Request
		if err := json.NewDecoder(os.Stdin).Decode(&request); err != nil {
			return fmt.Errorf("read the request: %w", err)
		}
		return beginTrial(m, request)
	}
	return tryFile(c, m)
}

func tryFile(c *cli.Context, m trial.Machine) (err error) {
	request := trial.Request{ID: rand.Text(), Timeout: c.Duration("timeout"), Reason: c.String("reason")}
	if request.Timeout <= 0 {
		return usagef("-timeout must be more than 0")
	}

	request.Before, err = os.ReadFile(m.Config)
	if err != nil {
		return err
	}
	request.After, err = os.ReadFile(c.Args().First())
	if err != nil {
		return err
	}
	if info, err := os.Stat(c.Args().First()); err == nil {
		request.KeepsReaders = info.Mode()&0o004 != 0 // every user can read the new content already
	}
	if bytes.Equal(request.Before, request.After) {
		return usagef("%s has this content already, so there is no old file to return to; edit a copy", m.Config)
	}

	if err := validateFile(c.Context, c.Args().First()); err != nil {
		return err
	}

	// A node that does not answer may need this very file. Once it runs, its status names such services.
	stranded, _ := findStranded(c.Context, m.Config, c.Args().First())
	for _, problem := range stranded {
		fmt.Fprintf(os.Stderr, "warning: %s\n", problem.Message)
	}

	if err := beginTrial(m, request); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "instard runs with the new file. To keep it, run within %s:\n"+
		"  instard try -config %s -confirm\n", request.Timeout, m.Config)
	return err
}

func beginTrial(m trial.Machine, request trial.Request) error {
	next, err := nodeconfig.Parse(map[string][]byte{m.Config: request.After})
	if err != nil {
		return err
	}
	if dir := nodeconfig.FindDataDir(m.Config); dir != "" && dir != next.DataDir {
		return fmt.Errorf("a trial cannot change data_dir: the data of this node is in %s", dir)
	}
	return m.Begin(trial.Trial{Request: request, User: callerName(), DataDir: next.DataDir})
}

// callerName returns the user who has logged in.
func callerName() string {
	name := fmt.Sprint(os.Getuid())
	if me, err := user.Current(); err == nil {
		name = me.Username
	}
	return or(os.Getenv("SUDO_USER"), name)
}

func validateFile(ctx context.Context, file string) error {
	app := newApp()
	app.Writer = io.Discard
	return app.RunContext(ctx, []string{app.Name, "validate", "-config", file})
}

// problemsOf converts an error of validate. It quotes no line of the file, which may have a credential.
func problemsOf(err error) (problems []trial.Problem) {
	if err == nil {
		return nil
	}

	var invalid *nodeconfig.Error
	if !errors.As(err, &invalid) {
		message := err.Error()
		if e, ok := core.AsError(err); ok && e.Hint != "" {
			message += "; " + e.Hint
		}
		return []trial.Problem{{Message: message}}
	}

	for _, d := range invalid.Diagnostics {
		problem := trial.Problem{Message: d.Summary + ": " + d.Detail}
		if d.Subject != nil {
			problem.Line = d.Subject.Start.Line
		}
		problems = append(problems, problem)
	}
	return problems
}

// recoverTrial undoes a trial that a reboot has interrupted. If that fails, the file in place is better than no daemon.
func recoverTrial(config string) {
	if config == "" {
		return
	}
	if err := trialsOf(config).Recover(); err != nil {
		fmt.Fprintf(os.Stderr, "instard: cannot undo a trial of the configuration: %v\n", err)
	}
}

func trialsOf(config string) trial.Machine {
	guard := func(id string) error {
		self, err := os.Executable()
		if err != nil {
			return err
		}

		out, err := exec.Command("systemd-run", "--quiet", "--collect", "--unit=instar-try-"+id,
			"--description=instar: undoes a configuration that is not confirmed", "--property=Restart=on-failure",
			"--property=RestartSec=5", "--", self, "try", "-config", config, "-id", id, "-watch").CombinedOutput()
		if err != nil {
			return fmt.Errorf("a trial needs systemd and root: systemd-run: %w: %s", err, bytes.TrimSpace(out))
		}
		return nil
	}
	return trial.Machine{Config: config, Boot: systemd.BootID("/"), Restart: restartService, Guard: guard}
}

func restartService() error {
	since := fmt.Sprint("--since=@", time.Now().Unix())
	out, err := exec.Command("systemctl", "restart", "instard").CombinedOutput()
	if err == nil {
		return nil
	}

	// Without a journal, systemctl has said enough.
	log, _ := exec.Command("journalctl", "-q", "-u", "instard", "-p", "err", "-n", "6", "-o", "cat", since).Output()
	return fmt.Errorf("instard does not start: %s", or(string(bytes.TrimSpace(log)), string(bytes.TrimSpace(out))))
}
