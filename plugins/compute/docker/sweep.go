package docker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/sdk"
)

// sweep removes the remains of interrupted calls of Create and Destroy: containers of this node that were never
// started, and directories of instances without a container. It also ends the terminal sessions of the previous driver
// process, and holds the images of the containers.
func (t *target) sweep(ctx context.Context) error {
	there := map[string]bool{}
	for _, cluster := range t.clusters() {
		ids, err := t.containers(ctx, cluster)
		if err != nil {
			return err
		}
		for _, id := range ids {
			c, err := t.inspect(ctx, id)
			if sdk.CodeOf(err) == sdk.CodeNotFound {
				continue
			}
			if err != nil {
				return err
			}
			labels := c.Config.Labels
			there[labels[labelInstance]] = true
			t.holdImageOf(ctx, c)
			isSession := c.Config.OpenStdin && c.State.Running
			if isSession && labels[labelNode] == t.nodeName() && !t.sessions.knows(labels[labelInstance]) {
				t.Calls.Go(func() { t.hangUp(labels[labelInstance]) }) // its terminal was connected to an earlier process
			}
			if neverStarted(c) && labels[labelNode] == t.nodeName() {
				if err := t.sweepContainer(ctx, labels[labelInstance], id); err != nil {
					return err
				}
			}
		}
	}
	t.sweepNetworks(ctx)
	return t.sweepFolders(ctx, there)
}

// sweepContainer removes a container that was never started, unless Create is running for it.
func (t *target) sweepContainer(ctx context.Context, instance, container string) error {
	unlock, ok := t.tryLock(ctx, instance)
	if !ok {
		return nil
	}
	defer unlock()
	c, err := t.inspect(ctx, container)
	if err != nil || !neverStarted(c) {
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			return nil
		}
		return err
	}
	t.logger.Info("removing a container that was never started", "instance", instance, "container", container)
	if err := t.removeUnstarted(ctx, container); err != nil {
		return err
	}
	if _, err := t.inspect(ctx, container); sdk.CodeOf(err) != sdk.CodeNotFound {
		return err // it was started, or is not removed yet
	}
	return t.removeFiles(instance)
}

func (t *target) sweepFolders(ctx context.Context, there map[string]bool) error {
	entries, err := os.ReadDir(filepath.Join(t.dir, instancesDir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		id := e.Name()
		if there[id] {
			continue
		}
		unlock, ok := t.tryLock(ctx, id)
		if !ok {
			continue
		}
		err := t.sweepFolder(ctx, id)
		unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *target) sweepFolder(ctx context.Context, id string) error {
	rec, err := t.readRecord(id)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The list may be older than the container, and does not have the containers of former clusters.
	if err == nil {
		if _, err = t.inspect(ctx, rec.Container); err == nil {
			return nil
		}
	} else {
		_, err = t.find(ctx, id)
	}
	if sdk.CodeOf(err) != sdk.CodeNotFound {
		return err
	}
	return t.removeFiles(id)
}

// tryLock locks an id only if the lock is free.
func (t *target) tryLock(ctx context.Context, id string) (unlock func(), ok bool) {
	now, cancel := context.WithTimeout(ctx, shortPause)
	defer cancel()
	unlock, err := t.IDs.Lock(now, id)
	return unlock, err == nil
}

func (t *target) nodeName() string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.node
}
