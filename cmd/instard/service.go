package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/systemd"
)

// Exit statuses after which instard.service does not restart the daemon. Only a service with Type=notify gets them:
// older units and scripts expect 0 after a node has left, and 1 or 2 for errors.
const (
	exitConfiguration = 78 // EX_CONFIG of sysexits.h
	exitLeft          = 79
)

// startPatience is the longest time for which `systemctl start` and the boot wait for the API.
const startPatience = 20 * time.Second

// service is the daemon as systemd sees it.
type service struct {
	notifier systemd.Notifier
	status   int // replaces the exit status; 0: nothing does

	mu       sync.Mutex // orders the notifications
	reported bool
}

// unit is this process. It takes the variables of systemd from the environment before any child is started.
var unit = &service{notifier: systemd.NewNotifier()}

// report tells systemd that the start is over, and what the daemon does now.
func (s *service) report(status string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send(status)
}

func (s *service) send(status string) {
	s.reported = true
	if err := s.notifier.Ready(status); err != nil {
		fmt.Fprintf(os.Stderr, "instard: cannot notify systemd: %v\n", err)
	}
}

// limitStart reports a start that takes long, such as a restore, so that systemd neither kills the daemon nor delays
// the boot.
func (s *service) limitStart(patience time.Duration) *time.Timer {
	return time.AfterFunc(patience, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.reported {
			s.send("still starting")
		}
	})
}

// checkConfiguration ends the restarts if an error from reading the configuration needs an operator. A file that cannot
// be read does not: its disk may come later.
func (s *service) checkConfiguration(err error) {
	var file *fs.PathError
	var diagnostics *nodeconfig.Error
	var usage usageError
	invalid, _ := core.AsError(err)
	isWrong := errors.As(err, &diagnostics) || errors.As(err, &usage) || invalid != nil && invalid.Code == core.CodeInvalid
	if isWrong && !errors.As(err, &file) {
		s.status = exitConfiguration
	}
}

// checkEnd ends the restarts if the node has left its cluster, now or earlier, if it is a clone, if its store
// needs an operator, or if the block of a target is wrong.
func (s *service) checkEnd(err error, dataDir string) {
	var diagnostics *nodeconfig.Error
	record, _ := cluster.LoadRecord(dataDir) // if it cannot be read, err says so
	switch {
	case errors.Is(err, daemon.ErrLeft), record != nil && record.Phase == cluster.PhaseLeft:
		s.status = exitLeft
	case errors.As(err, &diagnostics), errors.Is(err, datadir.ErrClone), errors.Is(err, daemon.ErrStoreUnusable):
		s.status = exitConfiguration
	}
}

// exitStatus returns the status of the process, given the usual one.
func (s *service) exitStatus(usual int) int {
	if s.status != 0 && s.notifier.IsActive() {
		return s.status
	}
	return usual
}

// stderr is standard error for lines that are only information.
func stderr() io.Writer { return systemd.Stderr(io.Discard) }

// setHome sets HOME, which systemd does not for services of root. Drivers look there for ~/.kube/config and similar
// files.
func setHome() {
	if os.Getenv("HOME") != "" {
		return
	}
	if me, err := user.Current(); err == nil && me.HomeDir != "" {
		_ = os.Setenv("HOME", me.HomeDir) // fails only for an invalid name
	}
}

func releaseCommand() *cli.Command {
	return &cli.Command{
		Name: "release", Usage: "move drivers and instances out of the stopped systemd service of an older instard",
		UsageText: "instard release instard.service", ArgsUsage: "UNIT",
		Description: "They keep running, in instar.slice. The package does this by itself. With your own unit on " +
			"systemd 258 or later,\n" +
			"run it once between `systemctl stop` and `systemctl start`.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "if-stopped", Usage: "do nothing if the service is running"}},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return usagef("expected the name of one systemd service")
			}
			err := systemd.ReleaseStopped(c.Context, c.Args().First())
			if errors.Is(err, systemd.ErrRunning) && c.Bool("if-stopped") {
				return nil
			}
			return err
		},
	}
}
