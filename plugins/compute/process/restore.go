package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A rename creates and removes an instance's directory atomically. Directories with these prefixes are being filled or
// removed.
const (
	newPrefix  = ".new-"
	gonePrefix = ".gone-"
)

// restoreInstances restores all instances of the state directory. It fails if one cannot be read, because Create could
// start a missing instance a second time.
func (t *target) restoreInstances(cluster string) error {
	candidates, err := t.findCandidates(cluster)
	if err != nil {
		return fmt.Errorf("find the processes of instances: %w", err)
	}
	if err := t.findLost(cluster, candidates); err != nil {
		return err
	}
	entries, err := os.ReadDir(filepath.Join(t.dir, "instances"))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		dir := filepath.Join(t.dir, "instances", entry.Name())
		if strings.HasPrefix(entry.Name(), ".") {
			if err := durable.RemoveTree(dir); err != nil {
				return fmt.Errorf("remove an incomplete instance directory: %w", err)
			}
			continue
		}
		if err := t.mendInstance(entry.Name(), cluster, candidates); err != nil {
			return durable.Explain(fmt.Errorf("mend the files of instance %s: %w", entry.Name(), err), t.dir)
		}
		rec, err := readRecord(dir)
		if err != nil {
			return fmt.Errorf("cannot read the record of an instance; repair it, or end its processes and remove %s: %w",
				dir, err)
		}
		if err := t.restoreInstance(rec); err != nil {
			return err
		}
	}
	if t.secrets != nil {
		if err := t.secrets.Sweep(t.hasInstance); err != nil {
			t.logger.Warn("cannot remove the secret files of earlier instances", "error", err)
		}
	}
	if err := t.groups.Sweep(t.hasInstance); err != nil {
		t.logger.Warn("cannot remove the control groups of earlier instances", "error", err)
	}
	return t.pruneDestroyed()
}

func (t *target) hasInstance(id string) bool {
	_, err := t.find(id)
	return err == nil
}

// restoreInstance restores one instance of an earlier process.
func (t *target) restoreInstance(rec record) error {
	i := t.newInstance(rec)
	t.ports.Restore(rec.ID, rec.Ports)
	if rec.OwnUser {
		t.users.restore(rec.ID, *rec.Plan.UID)
	}
	if err := t.logs.Add(rec.ID, i.dir, rec.LogBytes); err != nil {
		return durable.Explain(err, t.dir)
	}
	t.add(i)
	if err := t.readOutcome(i); err != nil {
		return err
	}
	if err := t.listOlderSecrets(i); err != nil {
		t.logger.Warn("missing secret files of an instance will not show as drift", "instance", rec.ID, "error", err)
	}
	state, exit := i.status()
	if exit == nil {
		if err := t.output.Begin(rec.ID); err != nil {
			return err
		}
	}
	if rec.Plan.Terminal && exit == nil {
		t.endSession(i) // its terminal was closed with the previous process
	}
	if state == sdk.StateCreating {
		// A launcher of the previous process may still run. Wait for it in the background, so that Configure is not
		// delayed.
		t.waiters.Go(func() { t.awaitLauncherLater(i) })
	}
	return nil
}

func (t *target) awaitLauncherLater(i *instance) {
	ctx, cancel := context.WithTimeout(context.Background(), launchTimeout)
	defer cancel()
	unlock, err := t.IDs.Lock(ctx, i.rec.ID)
	if err != nil {
		return // another call handles the instance
	}
	defer unlock()
	if !t.hasInstance(i.rec.ID) {
		return // the instance was destroyed
	}
	if err := t.awaitLauncher(ctx, i); err != nil {
		t.logger.Warn("cannot complete an interrupted Create; the next one will", "instance", i.rec.ID, "error", err)
	}
}

// readOutcome reads whether an earlier process of the driver has started an instance, and whether that has ended.
func (t *target) readOutcome(i *instance) error {
	exit, err := readExit(i.dir)
	if err != nil {
		return err
	}
	id, started, err := launch.Started(i.dir)
	if err != nil {
		return err
	}
	switch {
	case exit != nil:
		i.mu.Lock()
		defer i.mu.Unlock()
		i.id, i.state, i.exit, i.started = id, sdk.StateExited, exit, i.startTime()
		close(i.ended)
		return nil
	case started:
		return t.watchProcess(i, id)
	}
	return nil // not started; Create or Destroy will be called again
}

// awaitLauncher waits for a launcher of an earlier driver process, so that it is certain whether the instance was
// started. The caller must have the instance's work lock.
func (t *target) awaitLauncher(ctx context.Context, i *instance) error {
	state, _ := i.status()
	if state != sdk.StateCreating {
		return nil
	}
	deadline := time.Now().Add(launchTimeout)
	if by, ok := ctx.Deadline(); ok && by.Before(deadline) {
		deadline = by
	}
	release, err := launch.AwaitStage(i.dir, deadline)
	if err != nil {
		return sdk.Unavailable(time.Second, "instance %s: a launcher from before the driver's restart still runs: %w",
			i.rec.ID, err)
	}
	defer release()
	return t.readOutcome(i)
}
