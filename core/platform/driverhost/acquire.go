package driverhost

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/launch"
)

// record is the content of process.json: the data for reconnecting to the target's process. Next exists only during an
// upgrade. It may already have taken over from Current.
type record struct {
	Format  int       `json:"format"`
	Current *launched `json:"current"`
	Next    *launched `json:"next,omitempty"`
}

type launched struct {
	launch.State
	Path   string      `json:"path"`
	Digest core.Digest `json:"digest"`

	Outbound string `json:"outbound,omitempty"` // Config.Outbound at its launch
}

func (s *session) launched() *launched {
	return &launched{State: s.proc.State(), Path: s.path, Digest: s.digest, Outbound: s.outbound}
}

func (t *target) recordPath() string { return filepath.Join(t.dir, "process.json") }

// readRecord reads process.json. It ignores a damaged file, because sweep finds the processes without it.
func (t *target) readRecord() record {
	var r record
	err := durable.ReadJSON(t.recordPath(), &r)
	if errors.Is(err, fs.ErrNotExist) {
		return record{}
	}
	if err == nil && r.Format != core.Format {
		err = fmt.Errorf("%s is in format %d, this instar reads format %d", t.recordPath(), r.Format, core.Format)
	}
	if err != nil {
		t.log.Error("cannot attach to what ran before; launching afresh", "error", err)
		return record{}
	}
	return r
}

func (t *target) writeRecord(current, next *launched) error {
	return durable.WriteJSON(t.recordPath(), record{Format: core.Format, Current: current, Next: next})
}

// forget deletes the record of an ended process.
func (t *target) forget() error {
	if err := os.Remove(t.recordPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// acquire reconnects to the target's process, or launches one. When it returns, the target has no other process,
// unless it has a data plane.
func (t *target) acquire(ctx context.Context) (*session, error) {
	if t.key.takesOver() {
		return t.acquireDataPlane(ctx)
	}
	r := t.readRecord()
	s := t.reattach(ctx, r)
	keep := ""
	if s != nil {
		keep = s.proc.State().Dir
	} else if err := ctx.Err(); err != nil {
		return nil, err // the daemon stops before it has attached; the process must continue (I9)
	}
	if err := t.sweep(keep); err != nil {
		t.log.Error("clearing what earlier processes left", "error", err)
	}
	if s != nil && r.Next == nil {
		return s, nil // the record is current, and the disk may be full
	}
	if s != nil {
		return s, t.writeRecord(s.launched(), nil)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s, err := t.launch(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.writeRecord(s.launched(), nil); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

// reattach connects to the process in the record; nil: there is none. After an interrupted upgrade, it prefers the new
// process if that can be configured.
func (t *target) reattach(ctx context.Context, r record) *session {
	if s := t.attach(ctx, r.Next); s != nil {
		config, _ := t.wanted()
		err := t.send(ctx, s, config)
		if err == nil {
			return s
		}
		t.log.Error("an upgrade was under way, but the new process fails", "error", err)
		s.leave() // sweep ends it
	}
	return t.attach(ctx, r.Current)
}

func (t *target) attach(daemon context.Context, l *launched) *session {
	if !l.mayServe() {
		return nil
	}
	ctx, cancel := context.WithTimeout(daemon, t.host.timing.attach)
	defer cancel()
	proc, err := launch.Attach(ctx, l.State, t.log.Named("plugin"))
	if errors.Is(err, launch.ErrGone) {
		return nil
	}
	if err == nil {
		var s *session
		s, err = newSession(ctx, t, proc, l.Path, l.Digest, t.host.timing.describe)
		if err == nil {
			s.outbound = l.Outbound
			t.log.Info("attached to the running driver", "pid", l.PID)
			return s
		}
		proc.Detach()
	}
	if daemon.Err() == nil {
		t.log.Error("the running driver cannot be attached to; it will be replaced", "pid", l.PID, "error", err)
	}
	return nil
}

// sweep ends every process of the target except the one with the given launch directory and those that drain, and
// deletes their files. It also finds processes of a daemon that crashed before it wrote process.json.
func (t *target) sweep(keep string) error {
	return t.sweepExcept(func(dir string, running bool) bool { return dir == keep || running && handover.IsDraining(dir) })
}

// sweepExcept ends the processes of the launch directories that keep does not select, and deletes these directories.
func (t *target) sweepExcept(keep func(dir string, running bool) bool) error {
	entries, err := os.ReadDir(t.launchRoot())
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		dir := filepath.Join(t.launchRoot(), e.Name())
		if keep(dir, false) {
			continue // without the search for its process
		}
		lost, err := launch.FindByDir(dir)
		errs = append(errs, err)
		if keep(dir, err != nil || len(lost) > 0) {
			continue
		}
		for _, state := range lost {
			t.log.Warn("ending an unsupervised driver process", "pid", state.PID)
			ctx, cancel := context.WithTimeout(context.Background(), t.host.timing.stop/3)
			errs = append(errs, launch.Terminate(ctx, state))
			cancel()
		}
		errs = append(errs, os.RemoveAll(dir))
	}
	return errors.Join(errs...)
}

// launch starts a process from the binary on disk, if the lock file accepts it, or from the previous binary if the new
// one has failed.
func (t *target) launch(ctx context.Context) (*session, error) {
	img, err := t.host.accepted(t.key.kind, t.key.driver)
	if err != nil && !t.upgrade.failed {
		return nil, err
	}
	if t.upgrade.failed && (err != nil || img.digest == t.upgrade.digest) {
		kept, ok := t.previous()
		if ok {
			return t.launchImage(ctx, kept)
		}
		if err != nil {
			return nil, err
		}
	}

	s, err := t.launchImage(ctx, img)
	if err != nil && ctx.Err() == nil && t.isBad(img.path, img.digest, false, err) {
		return t.launch(ctx)
	}
	return s, err
}

func (t *target) launchImage(ctx context.Context, img image) (*session, error) {
	dir, err := newLaunchDir(t.launchRoot())
	if err != nil {
		return nil, err
	}
	attempt := t.host.starts.begin(img.path, &t.host.timing)
	proc, err := launch.Start(ctx, launch.Options{
		Path: img.path, Dir: dir, SocketDir: t.host.sockets, Log: t.logPath(),
		Env: launch.Environment(t.host.cfg.Logger.GetLevel()), Timeout: attempt.handshake,
		Logger: t.log.Named("plugin"),
	})
	if err != nil {
		attempt.end(err)
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	systemd.Release(proc.State().PID, t.log) // before Configure, which may start other processes
	err = img.runs(proc.State().PID)
	var s *session
	if err == nil {
		s, err = newSession(ctx, t, proc, img.path, img.digest, attempt.describe)
	}
	attempt.end(err)
	if err != nil {
		end, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return nil, errors.Join(fmt.Errorf("%s: %w", filepath.Base(img.path), err), proc.Stop(end), os.RemoveAll(dir))
	}
	s.outbound = t.host.cfg.Outbound
	t.count(&t.launches)
	t.log.Info("launched", "pid", proc.State().PID, "version", s.desc.Version, "digest", img.digest.Short())
	return s, nil
}

// newLaunchDir returns a new name for a launch directory. Lost processes are found by this name.
func newLaunchDir(root string) (string, error) {
	var id [8]byte
	if _, err := rand.Read(id[:]); err != nil {
		return "", fmt.Errorf("name of a launch directory: %w", err)
	}
	dir := filepath.Join(root, hex.EncodeToString(id[:]))
	return dir, os.Mkdir(dir, 0o700)
}

// tearDown ends the target's process, also one of an earlier daemon. The supervision has ended before.
func (t *target) tearDown(ctx context.Context) error {
	r := t.readRecord()
	if r.Current != nil {
		t.log.Info("ending the driver", "pid", r.Current.PID)
	}
	var errs []error
	for _, l := range []*launched{r.Next, r.Current} {
		if l == nil {
			continue
		}
		if err := launch.Retire(ctx, l.State); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t.key, err))
		}
		_ = os.Remove(l.Socket) // remains only after a killed process
	}
	return errors.Join(append(errs, t.forget(), t.sweepExcept(func(string, bool) bool { return false }))...)
}
