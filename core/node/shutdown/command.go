package shutdown

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/systemd"
)

const (
	// DefaultTimeout is less than the time that instar-shutdown.service has.
	DefaultTimeout = 270 * time.Second
	// silenceLimit is how long the daemon may show no progress, at most a quarter of the timeout. Then it hangs, is still
	// starting, or is of an older version.
	silenceLimit = 15 * time.Second
	// reportTime is how long the command waits after the deadline for the daemon's result.
	reportTime = 2 * time.Second
)

// Command is `instard shutdown`. All fields are required.
type Command struct {
	DataDir  string
	Timeout  time.Duration
	Progress func(step string)
	Logger   hclog.Logger
}

// Run asks the daemon for the shutdown and waits for its end. Without a daemon that works, it stops the instances
// itself. It returns nil if no instance of the node runs any more.
func (c *Command) Run(ctx context.Context) error {
	if !datadir.HasNode(c.DataDir) {
		c.Progress("instard has never started an instance in " + c.DataDir)
		return nil
	}
	files := filesOf(c.DataDir)
	lock, err := files.lock()
	if errors.Is(err, errLocked) {
		return core.Errorf(core.CodeConflict, "%w", err).WithHint("wait for its end")
	}
	now := time.Now()
	req := request{Boot: systemd.BootID("/"), Began: now, Deadline: now.Add(c.Timeout)}
	if err == nil { // the shutdown works without the lock
		defer func() { _ = lockfile.Release(lock) }() // nothing was written
	}
	unasked := write(files, requestFile, req)
	defer func() {
		if err := cmp.Or(unasked, files.moveToDisk(requestFile)); err != nil { // stopped instances may have freed space
			c.Logger.Warn("cannot record the shutdown, so the instances will count as failed after a reboot", "error", err)
		}
	}()
	dir, err := c.followDaemon(ctx, files, &req, unasked == nil)
	if dir == nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only its lock
	ctx, cancel := context.WithDeadline(ctx, req.Deadline)
	defer cancel()
	return c.stopAlone(ctx, dir, files, &req)
}

// followDaemon shows the daemon's progress, and returns its result. If there is no daemon any more, it returns the data
// directory. isAsked is false if the request could not be written.
func (c *Command) followDaemon(
	ctx context.Context, files files, req *request, isAsked bool,
) (dir *datadir.Dir, err error) {
	ctx, cancel := context.WithDeadline(ctx, req.Deadline.Add(reportTime))
	defer cancel()
	var last progress
	heard := time.Now()
	ended := await(ctx, func() bool {
		now, _ := read[progress](files, progressFile)
		if now.Began.Equal(req.Began) && !now.Updated.Equal(last.Updated) {
			for _, step := range now.Steps[min(len(last.Steps), len(now.Steps)):] {
				c.Progress(step)
			}
			last, heard = now, time.Now()
		}
		if last.Done {
			if err = nil; last.Failure != "" {
				err = errors.New(last.Failure)
			}
			return true
		}
		dir, err = datadir.Open(c.DataDir, false)
		if core.CodeOf(err) != core.CodeUnavailable {
			return true
		}
		switch {
		case !isAsked:
			isAsked = true
			c.killDaemon("instard cannot get the request, and is killed")
		case time.Since(heard) > min(silenceLimit, c.Timeout/softShare):
			heard = time.Now()
			c.killDaemon("instard does not respond, and is killed")
		}
		return false
	})
	if !ended {
		return nil, core.Errorf(core.CodeTimeout, "instances may still run: %w", ctx.Err()).
			WithHint("instard goes on stopping them; see its log")
	}
	return dir, err
}

// killDaemon ends the process that has the data directory. Drivers and instances continue.
func (c *Command) killDaemon(step string) {
	c.Progress(step)
	pid, err := datadir.Holder(c.DataDir)
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGKILL)
	}
	if err != nil {
		c.Logger.Error("cannot end instard", "error", err)
	}
}

// stopAlone stops the instances without the daemon. It calls the drivers, and does not open the store.
func (c *Command) stopAlone(ctx context.Context, dir *datadir.Dir, files files, req *request) error {
	c.Progress("instard does not run, so no other node takes over first")
	if err := write(files, progressFile, progress{Began: req.Began, Halted: true}); err != nil {
		c.Logger.Warn("cannot record the progress", "error", err)
	}
	host, err := c.openTargets(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { _ = host.Close() }() // the drivers end with the machine
	s := &stopper{dir: dir, host: host, log: c.Logger, say: c.Progress}
	s.order, _ = read[order](files, orderFile)
	s.closeListeners(ctx)
	instances, err := s.list(ctx)
	return errors.Join(err, s.stopAll(ctx, instances, func(context.Context, []instance) {}, s.destroy))
}

// openTargets connects to the compute and traffic drivers, and starts those that do not run.
func (c *Command) openTargets(ctx context.Context, dir *datadir.Dir) (*driverhost.Host, error) {
	record, err := dir.ReadNode()
	if err != nil {
		return nil, err
	}
	config := dir.Host(record)
	config.Logger = c.Logger
	host, err := driverhost.New(config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var group sync.WaitGroup
	for _, t := range record.Targets {
		if t.Kind == core.DriverMetrics {
			continue
		}
		group.Go(func() {
			if err := host.Open(ctx, driverhost.TargetConfig(t)); err != nil {
				c.Logger.Warn("a target is not available", "kind", t.Kind, "driver", t.Driver, "target", t.Name, "error", err)
			}
		})
	}
	group.Wait()
	return host, nil
}
