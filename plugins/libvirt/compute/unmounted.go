package compute

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/instarhq/instar/plugins/libvirt/image"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/serve"
)

// A guest of an older driver serves without proof that it has mounted its volumes. If it has not, its data is on its
// own disk. So it keeps running, the target's health names it, and its disk outlasts it (I15).

// isUnproven reports whether a guest may have served without its volumes.
func (m *machine) isUnproven() bool {
	if m.record.Reports || !m.record.Started || len(m.definition.Devices.Filesystems) == 0 {
		return false
	}

	// The scripts of the seed start the command only after they have mounted the volumes.
	return !slices.ContainsFunc([]string{preparedFile, stdoutFile, statusFile}, func(name string) bool {
		info, err := os.Stat(filepath.Join(m.record.Dir, name))
		return err == nil && info.Size() > 0
	})
}

// examineMounts reports whether an unproven guest has never used one of its volumes. If it has all, that is recorded.
func (m *machine) examineMounts() (lacks bool) {
	shares := new(processTable).of(m).shares
	hasAll := len(shares) > 0
	for _, s := range shares {
		mounted, known := s.hasRequests()
		hasAll, lacks = hasAll && mounted, lacks || known && !mounted
	}

	if hasAll {
		_ = os.WriteFile(filepath.Join(m.record.Dir, preparedFile), []byte("prepared\n"), 0o600) // or it stays unproven
	}
	return lacks
}

var readCalls = regexp.MustCompile(`syscr: (\d+)`)

// queues is the number of queues of a virtiofs device. One thread may serve all.
const queues = 2

// hasRequests reports whether virtiofsd has ever had requests of the guest. Its main thread only talks to QEMU. The
// thread of a queue is woken once at its start, and then for requests. Each time it makes a read, which the kernel
// counts.
//
// The mount alone may not be enough, so a guest counts as unmounted until it first uses its volume. A lower limit
// could take the start for a mount, and the disk with the only copy of the data would be deleted.
func (s share) hasRequests() (has, known bool) {
	for _, pid := range s.pids {
		for _, thread := range listNumbers(fmt.Sprintf("/proc/%d/task", pid)) {
			match := readCalls.FindStringSubmatch(readProc(pid, fmt.Sprintf("task/%d/io", thread)))
			if match == nil {
				return false, false
			}
			reads, _ := strconv.Atoi(match[1]) // it has only digits
			has, known = has || thread != pid && reads > queues, true
		}
	}
	return has, known
}

// findUnmounted returns the ids of the running instances that have not mounted their volumes.
func (t *target) findUnmounted(ctx context.Context) (ids []string, err error) {
	if t.allProven.Load() {
		return nil, nil
	}
	all, err := t.listAll(ctx)
	if err != nil {
		return nil, err
	}

	all = slices.DeleteFunc(all, func(m *machine) bool { return !m.isUnproven() })
	t.allProven.Store(len(all) == 0)
	for _, m := range all {
		if m.examineMounts() {
			ids = append(ids, m.record.ID)
		}
	}
	return ids, nil
}

// setDiskAside keeps the overlay of a stopped, unproven guest, with its image, in STORAGE/set-aside/DOMAIN.
func (m *machine) setDiskAside(ctx context.Context) error {
	overlay := filepath.Join(m.record.Dir, overlayFile)
	if _, err := os.Stat(overlay); errors.Is(err, fs.ErrNotExist) || !m.isUnproven() {
		return nil
	}

	// The paths come from the record, because the target may have another storage by now.
	home := filepath.Join(m.record.Dir, "../..")
	dir := filepath.Join(home, "../set-aside", m.domain.Name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	images := image.Store{Dir: filepath.Join(home, "images")}
	if base, err := images.Open(m.record.Image); err == nil {
		if err := os.Link(base.Disk, filepath.Join(dir, "image")); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		rebase := exec.CommandContext(ctx, "qemu-img", "rebase", "-u", "-f", "qcow2", "-F", base.DiskFormat,
			"-b", filepath.Join(dir, "image"), overlay)
		if output, err := rebase.CombinedOutput(); err != nil {
			return fmt.Errorf("set the disk aside with qemu-img: %w: %s", err, bytes.TrimSpace(output))
		}
	}

	serve.Logger("libvirt").Warn("the guest may not have mounted its volumes, so its disk is kept",
		"instance", m.record.ID, "directory", dir)
	return durable.Rename(overlay, filepath.Join(dir, overlayFile))
}
