package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// Limits of the interval between samples.
const (
	minInterval     = 100 * time.Millisecond
	defaultInterval = 10 * time.Second
	// statsTimeout is the timeout for one container. The engine may hang for one container and answer for others.
	statsTimeout = 4 * time.Second
)

// Usage implements shell.Target. While the engine is unreachable there are no samples.
func (t *target) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	if interval <= 0 {
		interval = defaultInterval
	}
	ticker := time.NewTicker(max(interval, minInterval))
	defer ticker.Stop()
	for {
		samples, err := t.sample(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case sdk.CodeOf(err) == sdk.CodeUnavailable:
		case err != nil:
			return err
		default:
			if err := report(samples); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
}

// sample measures every running instance. It ignores single failures.
func (t *target) sample(ctx context.Context) ([]sdk.Usage, error) {
	var samples []sdk.Usage
	for _, cluster := range t.clusters() {
		running, err := t.running(ctx, cluster)
		if err != nil {
			return nil, err
		}
		measured := make([]*sdk.Usage, len(running))
		failed := make([]error, len(running))
		slots := make(chan struct{}, readers)
		var group sync.WaitGroup
		for n, c := range running {
			slots <- struct{}{}
			group.Go(func() {
				defer func() { <-slots }()
				measured[n], failed[n] = t.measure(ctx, c)
			})
		}
		group.Wait()
		for _, m := range measured {
			if m != nil {
				samples = append(samples, *m)
			}
		}
		if len(samples) == 0 && errors.Join(failed...) != nil {
			return nil, firstTyped(failed)
		}
	}
	return samples, nil
}

// running lists the containers of a cluster that run.
func (t *target) running(ctx context.Context, cluster string) ([]container.Summary, error) {
	var running []container.Summary
	err := t.engine.call(ctx, readTimeout, "list running containers", func(ctx context.Context, api *client.Client) error {
		filters := client.Filters{}.Add("label", labelCluster+"="+cluster)
		list, err := api.ContainerList(ctx, client.ContainerListOptions{Filters: filters})
		for _, c := range list.Items {
			if len(c.Names) > 0 && t.isOurs(c.ID, c.Names[0], c.Labels) {
				running = append(running, c)
			}
		}
		return err
	})
	return running, err
}

// measure returns the usage of one container, or nil if it has just ended.
func (t *target) measure(ctx context.Context, c container.Summary) (*sdk.Usage, error) {
	var stats container.StatsResponse
	err := t.engine.call(ctx, statsTimeout, "measure container "+c.Names[0],
		func(ctx context.Context, api *client.Client) error {
			result, err := api.ContainerStats(ctx, c.ID, client.ContainerStatsOptions{})
			if err != nil {
				return err
			}
			defer func() { _ = result.Body.Close() }() // read
			if err := json.NewDecoder(result.Body).Decode(&stats); err != nil {
				return fmt.Errorf("decode: %w", err)
			}
			return nil
		})
	switch sdk.CodeOf(err) {
	case "":
	case sdk.CodeNotFound, sdk.CodeConflict:
		return nil, nil //nolint:nilnil // an ended container is not an error
	default:
		return nil, err
	}
	if stats.Read.Year() < 1971 || stats.CPUStats.CPUUsage.TotalUsage == 0 {
		return nil, nil //nolint:nilnil // the container does not run, or is being removed
	}
	memory := stats.MemoryStats.Usage
	// The file cache does not count as usage, because the kernel frees it when necessary. The names are those of cgroup
	// v1 and v2.
	for _, cache := range []string{"total_inactive_file", "inactive_file"} {
		if n, ok := stats.MemoryStats.Stats[cache]; ok && n < memory {
			memory -= n
			break
		}
	}
	return &sdk.Usage{
		// no machine has 2^63 bytes
		ID: c.Labels[labelInstance], At: stats.Read.UTC(), CPUNanos: stats.CPUStats.CPUUsage.TotalUsage,
		Memory: int64(memory),
	}, nil
}
