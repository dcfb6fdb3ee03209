package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/e2e/bench/report"
)

// maxAdoptRatio is how much longer than `cp -a` and a sync the copy of an original may take.
const maxAdoptRatio = 1.2

// measureAdoptions copies an original like that of a database, and one like a folder of uploads.
func measureAdoptions(ctx context.Context, o options) (rows []report.Row, missed error) {
	for _, tree := range []struct {
		name        string
		files, size int
	}{{"adopt large files", 15, o.scale << 20}, {"adopt small files", 300 * o.scale, 8 << 10}} {
		adopt, cp, err := compareWithCp(ctx, o, tree.files, tree.size)
		if err != nil {
			return rows, fmt.Errorf("%s: %w", tree.name, err)
		}

		rows = append(rows,
			report.Row{Case: tree.name, Subject: "instar", Metric: "copy", Value: adopt, Unit: "s"},
			report.Row{Case: tree.name, Subject: "cp -a, sync", Metric: "copy", Value: cp, Unit: "s"},
			report.Row{Case: tree.name, Subject: "instar", Metric: "to cp", Value: adopt / cp, Unit: "×"})
		if adopt > maxAdoptRatio*cp && !report.IsShort() {
			missed = errors.Join(missed, fmt.Errorf("%s: %.2f times cp; the target is %g", tree.name, adopt/cp, maxAdoptRatio))
		}
	}
	return rows, missed
}

// compareWithCp returns the median seconds of both ways, which take turns.
func compareWithCp(ctx context.Context, o options, files, size int) (adopt, cp float64, err error) {
	dir, err := os.MkdirTemp(o.images, "instar-adopt-")
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	original := filepath.Join(dir, "original")
	if err := writeOriginal(original, files, size); err != nil {
		return 0, 0, err
	}

	shell := func(script string) error {
		command := exec.CommandContext(ctx, "sh", "-ec", script)
		command.Dir, command.Stderr = dir, os.Stderr
		return command.Run()
	}
	ways := []func() error{
		func() error {
			vol := &core.Volume{Service: service, Name: "data", Number: 1}
			to := volumedir.Dir(filepath.Join(dir, "copy"))
			return to.Adopt(ctx, vol, original, new(atomic.Int64), func() error { return nil })
		},
		func() error { return shell("cp -a original copy; sync -f copy") },
	}

	var seconds [2][]float64
	for turn := range 2 * o.rounds {
		if err := shell("rm -rf copy; sync -f ."); err != nil {
			return 0, 0, err
		}

		way, began := (turn+turn/2)%2, time.Now()
		if err := ways[way](); err != nil {
			return 0, 0, err
		}
		seconds[way] = append(seconds[way], time.Since(began).Seconds())
	}
	return report.Median(seconds[0]), report.Median(seconds[1]), nil
}

func writeOriginal(dir string, files, size int) error {
	data := make([]byte, size)
	_, _ = rand.Read(data) // it never fails
	for i := range files {
		folder := filepath.Join(dir, strconv.Itoa(i/200))
		if err := os.MkdirAll(folder, 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(folder, strconv.Itoa(i)), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
