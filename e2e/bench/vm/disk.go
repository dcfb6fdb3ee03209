package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/launch"
)

// saveImages writes two images as `docker save` would: Debian, and Debian with some more MiB. $1 is its root.
const saveImages = `mkdir saved; cd saved; layers=
add() { sum=$(sha256sum <"$1" | cut -c1-64); cp "$1" $sum.tar; layers=${layers:+$layers,}\"sha256:$sum\"; }
save() {
  echo "{\"rootfs\": {\"type\": \"layers\", \"diff_ids\": [$layers]}}" >config.json
  echo '[{"Config": "config.json"}]' >manifest.json
  tar -cf "../$1" *
}
add "$1"; cp "$1" ../layer.tar; save debian.tar
yes | head -c "$2M" >../more; tar -C .. -cf ../more.tar more; add ../more.tar; save larger.tar
cd ..; rm -r saved more more.tar`

// byHand leaves what the driver leaves: a durable disk, and no tree.
const byHand = `mkdir root; tar -x --xattrs --numeric-owner -f layer.tar -C root
mkfs.ext4 -q -O ^has_journal -d root disk 2560M; sync disk; rm -r root`

// conversion is one run of the driver.
type conversion struct {
	disk   time.Duration // from the stored layers to the disk
	whole  time.Duration // with the storing and the hashing of the image
	memory uint64        // the peak of the driver, in bytes
}

// measureDisks compares the way from an image to its disk with tar and mkfs.ext4. The goal is at most 1.25 times as
// long. The driver misses it, mostly because it checks the path of each file.
func measureDisks(ctx context.Context, repository string, rounds, moreMiB int) (_ []report.Row, err error) {
	root, err := distro.Archive(ctx, "bookworm", "linux-image-cloud-amd64", "systemd-sysv", "dbus", "systemd-resolved")
	if err != nil {
		return nil, err
	}
	dir, err := node.TempDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := shell(ctx, dir, saveImages, root, fmt.Sprint(moreMiB)); err != nil {
		return nil, err
	}

	driver := filepath.Join(repository, "build/bin/instar-compute-libvirt")
	var hand, disk, whole, memory []float64
	for range rounds {
		began := time.Now()
		if err := shell(ctx, dir, byHand); err != nil {
			return nil, err
		}
		hand = append(hand, time.Since(began).Seconds())

		c, err := convert(ctx, driver, dir+"/debian.tar")
		if err := errors.Join(err, os.Remove(dir+"/disk")); err != nil {
			return nil, err
		}
		disk, whole = append(disk, c.disk.Seconds()), append(whole, c.whole.Seconds())
		memory = append(memory, float64(c.memory>>20))
	}
	larger, err := convert(ctx, driver, dir+"/larger.tar")

	const at = "image to disk"
	floor := report.Median(hand)
	return []report.Row{
		{Case: at, Subject: "floor", Metric: "made", Value: floor, Unit: "s"},
		{Case: at, Subject: "instar", Metric: "made", Value: report.Median(disk), Unit: "s"},
		{Case: at, Subject: "instar", Metric: "to_floor", Value: report.Median(disk) / floor, Unit: "×"},
		{Case: at, Subject: "instar", Metric: "with_storing", Value: report.Median(whole), Unit: "s"},
		{Case: at, Subject: "instar", Metric: "memory", Value: report.Median(memory), Unit: "MiB"},
		{Case: at, Subject: "instar, larger image", Metric: "memory", Value: float64(larger.memory >> 20), Unit: "MiB"},
	}, err
}

func shell(ctx context.Context, dir, script string, args ...string) error {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%.40q: %w\n%s", script, err, out)
	}
	return nil
}

// convert gives an image to a new process of the driver, which has an empty storage.
func convert(ctx context.Context, program, image string) (c conversion, err error) {
	dir, err := node.TempDir()
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.Mkdir(dir+"/state", 0o700); err != nil {
		return c, err
	}

	process, err := launch.Start(ctx, launch.Options{
		Path: program, Dir: dir + "/launch", Log: dir + "/log", Env: []string{"PATH=" + os.Getenv("PATH")},
	})
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, launch.Terminate(ctx, process.State())) }()

	driver, err := process.Driver(sdk.KindCompute)
	if err != nil {
		return c, err
	}
	err = driver.Configure(ctx, sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "bench", Generation: 1, StateDir: dir + "/state",
		Config: fmt.Appendf(nil, `{"socket": "%s/none", "storage": "%[1]s/storage"}`, dir),
	})
	if err != nil {
		return c, err
	}

	began := time.Now()
	if _, err := driver.(sdk.Compute).Resolve(ctx, sdk.Artifact{Source: image}); err != nil {
		return c, err
	}
	c.whole = time.Since(began)

	// This directory last changed when the layers were complete.
	stores, _ := filepath.Glob(dir + "/storage/*/images/layers") // the pattern is valid
	if len(stores) != 1 {
		return c, errors.New("the driver has stored no layers")
	}
	stored, err := os.Stat(stores[0])
	if err != nil {
		return c, err
	}
	c.disk = time.Since(stored.ModTime())

	proc, err := procfs.NewProc(process.State().PID)
	if err != nil {
		return c, err
	}
	status, err := proc.NewStatus()
	c.memory = status.VmHWM
	return c, err
}
