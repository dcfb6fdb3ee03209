package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const (
	// maxToChecksum is the target for a comparison, in durations of sha256sum.
	maxToChecksum = 1.5
	// uploadMiB is the size of each file that makes the volume large.
	uploadMiB = 64
)

// measureComparison runs `instar volume verify` and sha256sum in turn, for an idle database with a copy on ext4, beside
// large files. It also compares the memory with and without those.
func measureComparison(ctx context.Context, o options) (rows []report.Row, err error) {
	db, err := startDatabase(ctx, "ext4", o, false)
	defer func() { err = errors.Join(err, db.close()) }()
	if err != nil {
		return nil, err
	}

	// Only comparisons begin further rounds, so none disturbs sha256sum.
	if err := db.declare(ctx, "copies = 2\ncopy_every = \"1h\"\nmax_loss = \"2h\""); err != nil {
		return nil, err
	}
	small, err := db.compareInTurn(ctx, 1)
	if err != nil {
		return nil, err
	}

	if err := db.addUploads(ctx, o.compare); err != nil {
		return nil, err
	}
	large, err := db.compareInTurn(ctx, max(1, o.rounds))
	if err != nil {
		return nil, err
	}

	add := func(metric string, value float64, unit string) {
		rows = append(rows, report.Row{Case: "ext4", Subject: "comparison", Metric: metric, Value: value, Unit: unit})
	}
	ratio := report.Median(large.verify) / report.Median(large.checksum)
	add("verify", report.Median(large.verify), "s")
	add("sha256sum", report.Median(large.checksum), "s")
	add("to sha256sum", ratio, "×")
	add("memory, small", small.peak, "MiB")
	add("memory, large", large.peak, "MiB")

	isMissed := ratio > maxToChecksum || large.peak > small.peak+maxGrowth
	if isMissed && !report.IsShort() {
		err = fmt.Errorf("the targets of a comparison are %.1f times sha256sum, and %d MiB more", maxToChecksum, maxGrowth)
	}
	return rows, err
}

// comparisons has durations in seconds, and the peak memory of instard in MiB.
type comparisons struct {
	verify, checksum []float64
	peak             float64
}

func (db *database) compareInTurn(ctx context.Context, rounds int) (c comparisons, err error) {
	verify := func() error { return db.instar(ctx, "volume", "verify", service) }

	// The first one brings both directories of the copy up to date.
	if err := waittest.Poll(ctx, time.Minute, "the copy is verified", verify); err != nil {
		return c, err
	}
	if err := db.resetPeakMemory(); err != nil {
		return c, err
	}

	for range rounds {
		if err := dropCaches(); err != nil {
			return c, err
		}
		began := time.Now()
		if err := verify(); err != nil {
			return c, err
		}
		c.verify = append(c.verify, time.Since(began).Seconds())

		if err := dropCaches(); err != nil {
			return c, err
		}
		began = time.Now()
		if err := db.checksumTrees(ctx); err != nil {
			return c, err
		}
		c.checksum = append(c.checksum, time.Since(began).Seconds())
	}

	fmt.Fprintf(os.Stderr, "verify takes %.2f s, and sha256sum %.2f s\n", c.verify, c.checksum)
	c.peak, err = db.peakMemory()
	return c, err
}

// dropCaches empties the page cache, which also has the loop files.
func dropCaches() error {
	syscall.Sync()
	return os.WriteFile("/proc/sys/vm/drop_caches", []byte("1"), 0o200)
}

// trees returns the directories of the volume and of its whole copy.
func (db *database) trees(ctx context.Context) (volume, copied string, err error) {
	view, err := db.cluster.Nodes[0].API.Volume(ctx, service, "data")
	if err != nil {
		return "", "", err
	}

	home := slices.Index(db.cluster.Names, view.Volume.Node)
	other := volumedir.Dir(db.mounts[1-home])
	slots := other.ReplicaSlots(core.VolumeName{Service: service, Name: "data"})
	volume = volumedir.Dir(db.mounts[home]).Volume(service, "data", view.Volume.Number)
	return volume, slots.Path(other.ReadHeld(service).Slot), nil
}

// checksumTrees reads both trees at the same time, as two machines would.
func (db *database) checksumTrees(ctx context.Context) error {
	volume, copied, err := db.trees(ctx)
	if err != nil {
		return err
	}

	var group errgroup.Group
	for _, dir := range []string{volume, copied} {
		group.Go(func() error { return runProgram(ctx, "find", dir, "-type", "f", "-exec", "sha256sum", "{}", "+") })
	}
	return group.Wait()
}

func (db *database) addUploads(ctx context.Context, mib int) error {
	volume, _, err := db.trees(ctx)
	if err != nil {
		return err
	}

	data, random := make([]byte, uploadMiB<<20), rand.NewChaCha8([32]byte{})
	for i := 0; i < mib; i += uploadMiB {
		_, _ = random.Read(data) // it never fails
		if err := os.WriteFile(filepath.Join(volume, fmt.Sprint("upload-", i)), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
