package process

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk"
)

// Limits of the interval between samples.
const (
	minInterval     = 100 * time.Millisecond
	defaultInterval = 10 * time.Second
)

// Usage implements shell.Target.
func (t *target) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	if interval <= 0 {
		interval = defaultInterval
	}
	ticker := time.NewTicker(max(interval, minInterval))
	defer ticker.Stop()
	for {
		samples, err := t.sample()
		if err != nil {
			return err
		}
		if err := report(samples); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
}

// sample measures every running instance. It ignores single failures.
func (t *target) sample() ([]sdk.Usage, error) {
	var samples []sdk.Usage
	var failure error
	var ungrouped []*instance
	for _, i := range t.all() {
		if !i.running() {
			continue
		}
		if !i.group.Exists() {
			ungrouped = append(ungrouped, i)
			continue
		}
		sample, err := i.measure()
		if errors.Is(err, fs.ErrNotExist) {
			continue // it has just ended
		}
		if err != nil {
			failure = err
			continue
		}
		samples = append(samples, sample)
	}
	more, err := measureByTable(ungrouped)
	samples = append(samples, more...)
	if len(samples) > 0 {
		return samples, nil
	}
	return nil, cmp.Or(failure, err)
}

// measure reads the usage from the control group. If that does not count all memory, it sums up the memory of the
// processes.
func (i *instance) measure() (sdk.Usage, error) {
	cpu, err := i.group.CPU()
	if err != nil {
		return sdk.Usage{}, err
	}
	sample := sdk.Usage{ID: i.rec.ID, At: time.Now().UTC(), CPUNanos: uint64(cpu)}
	counted, err := i.group.Memory()
	if err == nil && !i.group.IsMoved() {
		sample.Memory = counted
		return sample, nil
	}
	members, err := i.group.Processes()
	if err != nil {
		return sdk.Usage{}, err
	}
	for _, pid := range members {
		stat, err := procfs.ReadStat(pid)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return sdk.Usage{}, err
		}
		sample.Memory += stat.RSS
	}
	sample.Memory = max(sample.Memory, counted)
	return sample, nil
}

// measureByTable reads the process table once for all instances. It does not count processes that have left the
// instance's session, and counts shared pages for each process.
func measureByTable(instances []*instance) ([]sdk.Usage, error) {
	if len(instances) == 0 {
		return nil, nil
	}
	bySession := map[int]*sdk.Usage{}
	samples := make([]sdk.Usage, len(instances))
	for n, i := range instances {
		samples[n] = sdk.Usage{ID: i.rec.ID, At: time.Now().UTC()}
		i.mu.Lock()
		bySession[i.id.PID] = &samples[n]
		i.mu.Unlock()
	}
	err := procfs.All(func(s procfs.Stat) {
		if sample := bySession[s.Session]; sample != nil {
			sample.CPUNanos += uint64(s.CPU)
			sample.Memory += s.RSS
		}
	})
	return samples, err
}
