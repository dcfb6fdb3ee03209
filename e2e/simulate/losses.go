package simulate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	lost     = "lose" // the fault that heal does not end
	diskSize = "size=1g"
)

// disk returns the directory with the volumes of a node.
func (w *world) disk(i int) string { return filepath.Join(w.nodes[i].DataDir(), "volumes") }

// mountDisk gives a node an empty disk for its volumes.
func (w *world) mountDisk(i int) error {
	if err := os.MkdirAll(w.disk(i), 0o711); err != nil {
		return err
	}
	if err := unix.Mount("volumes", w.disk(i), "tmpfs", 0, diskSize+",mode=711"); err != nil {
		return fmt.Errorf("mount a disk: %w", err)
	}
	w.mounts = append(w.mounts, w.disk(i))
	delete(w.full, i)
	return nil
}

// lostNode returns the name of the node that never returns; empty: none.
func (w *world) lostNode() string {
	for i, fault := range w.faults {
		if fault == lost {
			return fmt.Sprint("n", i+1)
		}
	}
	return ""
}

// isHealed reports whether no node has a fault that will end.
func (w *world) isHealed() bool {
	return len(w.faults) == 0 || len(w.faults) == 1 && w.lostNode() != ""
}

// lose ends a node for good. If the cluster would have no quorum then, only its disk is lost.
func (w *world) lose(ctx context.Context, name string) error {
	if len(w.nodes) == 1 || w.lostNode() != "" {
		return w.wipe(ctx, name)
	}
	i := w.index(name)
	w.faults[i] = lost
	return errors.Join(w.powerOff(ctx, i), w.lab.Unplug(ctx, i+1, true))
}

// wipe switches a node off. It returns with an empty disk for volumes.
func (w *world) wipe(ctx context.Context, name string) error {
	return w.strike(name, "vanish", func(i int) error {
		if err := w.powerOff(ctx, i); err != nil {
			return err
		}
		return w.mountDisk(i)
	})
}

// fill shrinks the disk for volumes to what it holds.
func (w *world) fill(_ context.Context, name string) (err error) {
	if len(w.mounts) == 0 {
		return errors.New(`only a history with the line "bad day" has disks that can fill`)
	}
	i := w.index(name)
	w.full[i] = true
	for range 100 { // it fails if the node has written more meanwhile
		var disk unix.Statfs_t
		if err := unix.Statfs(w.disk(i), &disk); err != nil {
			return err
		}
		err = w.resize(i, fmt.Sprint("nr_blocks=", max(1, disk.Blocks-disk.Bfree)))
		if err == nil {
			break
		}
	}
	return err
}

func (w *world) resize(i int, size string) error {
	return unix.Mount("", w.disk(i), "", unix.MS_REMOUNT, size)
}

// healStorage gives full disks room, and repairs the store of backups.
func (w *world) healStorage() error {
	err := w.store.heal()
	for i := range w.full {
		err = errors.Join(err, w.resize(i, diskSize))
	}
	clear(w.full)
	return err
}

// blackout switches all nodes off.
func (w *world) blackout(ctx context.Context, _ string) (err error) {
	for i := range w.nodes {
		if w.faults[i] != lost {
			w.faults[i] = "vanish"
			err = errors.Join(err, w.powerOff(ctx, i))
		}
	}
	return err
}

// replaceSite ends all nodes for good, and starts an empty one with a name.
func (w *world) replaceSite(ctx context.Context, name string) error {
	w.former, w.nodes = append(w.former, w.nodes...), nil
	clear(w.faults)
	clear(w.offsets[:])
	if err := w.startAlone(ctx, fmt.Sprint("site", len(w.former)), name); err != nil {
		return err
	}
	return w.mountDisk(0)
}

var siteRestore = parseStep("admin@n1 instar backup restore -all -yes -repository $DIR/backups -password-file password")

// loseSite restores the newest backup on a new machine with a name. Without a backup of db, it does nothing.
func (p *player) loseSite(ctx context.Context, name string) error {
	if err := errors.Join(p.healStorage(), p.collect(true)); err != nil {
		return err
	}
	p.store.read(ctx)
	if len(p.custody.usable(p.store.backups)) == 0 {
		return nil
	}

	if err := p.blackout(ctx, ""); err != nil {
		return err
	}
	if err := p.replaceSite(ctx, name); err != nil {
		return err
	}
	clear(p.judge.failovers)

	r, err := p.typeAside(ctx, siteRestore)
	if err == nil && r.exit != 0 && !p.lacksOnlyNewVolume(ctx, r) {
		return violated("site", "its restore exits with %d: %s%s", r.exit, r.stdout, r.stderr)
	}
	return err
}

var lacksNewVolume = regexp.MustCompile(`not all data: ` + db + `: no backup up to \S+ has volume ` + db + `/more\n`)

// lacksOnlyNewVolume reports whether a restore has failed for a volume that is indeed newer than all backups.
func (p *player) lacksOnlyNewVolume(ctx context.Context, r result) bool {
	if !lacksNewVolume.MatchString(r.stderr) {
		return false
	}
	found, err := p.store.restic(ctx, "find", "--tag", "service="+db, "/more")
	return err == nil && !strings.Contains(string(found), "/more")
}
