package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/plugins/compute/process/cgroup"
	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// launchTimeout is how long to wait for a launcher of an earlier driver process.
const launchTimeout = 30 * time.Second

// crash is called between the steps of Create and Destroy. Tests replace it to end the process there.
var crash = func(string) {}

// Create implements shell.Target.
func (t *target) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	if err := statedir.CheckID(spec.ID); err != nil {
		return sdk.Instance{}, err
	}
	var cfg workloadConfig
	if err := cfg.read(spec.Config, spec.Command); err != nil {
		return sdk.Instance{}, err
	}
	if _, err := t.find(spec.ID); err != nil && !statedir.IsDestroyed(t.dir, spec.ID) {
		// This may take long, so do it before taking the lock, which Destroy needs, too.
		if _, err := t.tree(ctx, spec.Artifact); err != nil {
			return sdk.Instance{}, err
		}
	}
	unlock, err := t.IDs.Lock(ctx, spec.ID)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer unlock()
	i, err := t.create(ctx, spec, cfg)
	if err != nil {
		return sdk.Instance{}, durable.Explain(err, t.dir)
	}
	return newInspector(t).read(i)
}

// create implements Create. The caller has the instance's work lock. It finds the instance or creates its record, and
// starts it unless it was started before.
func (t *target) create(ctx context.Context, spec sdk.InstanceSpec, cfg workloadConfig) (*instance, error) {
	if statedir.IsDestroyed(t.dir, spec.ID) {
		return nil, sdk.Conflict("instance %s was destroyed; a new one needs a new id", spec.ID)
	}
	i, err := t.find(spec.ID)
	if err != nil {
		i, err = t.prepareRecord(ctx, spec, cfg)
		if err != nil {
			return nil, err
		}
	} else if err := t.resume(ctx, i, spec, cfg); err != nil {
		return nil, err
	}
	crash("recorded")
	if err := t.start(ctx, i, spec); err != nil {
		return nil, err
	}
	crash("started")
	return i, nil
}

// resume checks an existing instance. If it was never started, resume prepares it again for the start.
func (t *target) resume(ctx context.Context, i *instance, spec sdk.InstanceSpec, cfg workloadConfig) error {
	if i.rec.RevisionDigest != spec.RevisionDigest {
		return sdk.Conflict("instance %s exists with revision %s, not %s", spec.ID, i.rec.RevisionDigest, spec.RevisionDigest)
	}
	if i.rec.Found {
		return errLost(spec.ID)
	}
	if err := t.awaitLauncher(ctx, i); err != nil {
		return err
	}
	if state, _ := i.status(); state != sdk.StateCreating {
		return nil
	}
	// The instance was never started. A crash of the machine may have damaged its files, so write them again.
	tree, err := t.tree(ctx, spec.Artifact)
	if err != nil {
		return err
	}
	if tree.Name != i.rec.Tree {
		if err := t.remove(ctx, i); err != nil {
			return err
		}
		return sdk.Unavailable(0, "instance %s: its artifact had changed on the disk and was unpacked again; retry", spec.ID)
	}
	if err := durable.RemoveTree(i.root()); err != nil {
		return err
	}
	if _, err := t.fill(i.dir, i.rec.Plan, spec, cfg, tree); err != nil {
		return err
	}
	err = i.group.Create(limitsOf(spec))
	if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := t.remove(ctx, i); err != nil {
		return err
	}
	return sdk.Unavailable(0, "instance %s: its control group has moved; retry", spec.ID)
}

// start starts an instance that was not started yet. If the start fails, the instance is removed, so that Create can be
// repeated.
func (t *target) start(ctx context.Context, i *instance, spec sdk.InstanceSpec) error {
	for {
		if state, _ := i.status(); state != sdk.StateCreating {
			return nil
		}
		if err := t.output.Begin(i.rec.ID); err != nil {
			return err
		}
		secret, err := i.secretEnvironment(spec)
		if err != nil {
			return err
		}
		var session *launch.Session
		if i.rec.Plan.Terminal {
			session, err = t.sessionFor(i, spec.Pipes)
			if err != nil {
				return err
			}
		}
		id, err := launch.Start(i.dir, session, openGroup(i.group, spec.Resources.Memory), secret...)
		crash("launched")
		if err == nil {
			return t.watchProcess(i, id)
		}
		if errors.Is(err, launch.ErrStarted) {
			// A launcher of an earlier driver has started it. awaitLauncher finds the result.
			if err := t.awaitLauncher(ctx, i); err != nil {
				return err
			}
			if state, _ := i.status(); state == sdk.StateCreating {
				continue // that launcher has failed
			}
			return nil
		}
		var failure *launch.StageError
		if !errors.As(err, &failure) {
			return err // unknown whether it runs; the next call finds out
		}
		explained := explainStart(i, spec, failure)
		if err := t.remove(context.WithoutCancel(ctx), i); err != nil {
			return errors.Join(explained, fmt.Errorf("and removing the instance has failed: %w", err))
		}
		return explained
	}
}

// stageMemory is the least memory limit with which the launcher can run in the instance's control group.
const stageMemory = 32 << 20

// openGroup opens the control group in which the launcher starts. It returns nil if there is none, or if the memory
// limit is too small for the launcher, which then enters the group just before the program starts.
func openGroup(group cgroup.Group, memory int64) *os.File {
	if memory > 0 && memory < stageMemory {
		return nil
	}
	file, err := group.Open()
	if err != nil {
		return nil
	}
	return file
}

// prepareRecord creates the record and the directory of an instance.
func (t *target) prepareRecord(
	ctx context.Context, spec sdk.InstanceSpec, cfg workloadConfig,
) (_ *instance, err error) {
	rec, err := t.decideRecord(spec, cfg)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			t.releaseResources(rec)
		}
	}()
	t.inUse.RLock()
	defer t.inUse.RUnlock()
	tree, err := t.tree(ctx, spec.Artifact)
	if err != nil {
		return nil, err
	}
	rec.Digest, rec.Tree, rec.TreeSum = spec.Artifact.Digest, tree.Name, tree.Sum
	i := t.newInstance(rec)
	if err := i.group.Create(limitsOf(spec)); err != nil {
		return nil, err
	}
	i.rec.Limits = i.group.Settings()
	if err := t.build(i, spec, cfg, tree); err != nil {
		return nil, errors.Join(err, i.group.Remove(ctx))
	}
	t.add(i)
	return i, nil
}

// build fills the instance's directory under a temporary name and then renames it.
func (t *target) build(i *instance, spec sdk.InstanceSpec, cfg workloadConfig, tree artifact.Tree) (err error) {
	tmp := t.instanceDir(newPrefix + i.rec.ID)
	if err := durable.RemoveTree(tmp); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, t.removeSecrets(i.rec.ID), durable.RemoveTree(tmp))
		}
	}()
	if err := makeDir(tmp); err != nil {
		return err
	}
	spec.Mounts, err = expandMounts(spec, i.rec.Ports)
	if err != nil {
		return err
	}
	i.rec.Mounts, err = t.fill(tmp, i.rec.Plan, spec, cfg, tree)
	if err != nil {
		return err
	}
	if err := t.plan(i, tmp, spec, cfg, tree); err != nil {
		return err
	}
	crash("filled")
	if err := durable.WriteJSON(filepath.Join(tmp, launch.PlanFile), i.rec); err != nil {
		return err
	}
	if err := durable.Rename(tmp, i.dir); err != nil {
		return err
	}
	return t.logs.Add(i.rec.ID, i.dir, i.rec.LogBytes)
}

// makeDir creates a directory that instances can enter but not list, independent of the umask.
func makeDir(path string) error {
	if err := os.Mkdir(path, 0o711); err != nil {
		return err
	}
	return os.Chmod(path, 0o711)
}

// releaseResources releases the ports and the user of a record.
func (t *target) releaseResources(rec record) {
	t.ports.Release(rec.ID, rec.Ports)
	if rec.OwnUser {
		t.users.release(rec.ID, *rec.Plan.UID)
	}
}

// explainStart converts an error of the launcher to one with the attribute that has caused it.
func explainStart(i *instance, spec sdk.InstanceSpec, f *launch.StageError) error {
	explained := durable.Explain(f, i.dir)
	if sdk.CodeOf(explained) == sdk.CodeUnavailable {
		return explained
	}
	switch f.Step {
	case launch.StepExec:
		return sdk.InvalidConfig("command", "%s", diagnose(i.rec.Plan, f.Errno))
	case launch.StepDir:
		return sdk.InvalidConfig("working_dir", "%w", f)
	case launch.StepUser:
		return sdk.InvalidConfig("user", "%w", f)
	case launch.StepGroup:
		if errors.Is(f, syscall.EBUSY) || errors.Is(f, syscall.ENOMEM) {
			return sdk.InvalidConfig("resources.memory", "%d bytes are not enough for the start: %w", spec.Resources.Memory, f)
		}
	}
	return f
}
