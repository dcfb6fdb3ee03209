package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/instarhq/instar/e2e/bench/cluster"
	"github.com/instarhq/instar/e2e/bench/report"
)

const (
	// maxConnections is the maximum number of connections of all clients.
	maxConnections = 16
	// warmUp is how long clients write before the measurement.
	warmUp = time.Second
	// writePatience is longer than any write should take.
	writePatience = 20 * time.Second
)

type start func(ctx context.Context, dir string) (cluster.Cluster, error)

// overNetwork measures writes through the leader of three nodes.
func overNetwork(
	begin start, clients int,
) func(dir string, length time.Duration) ([]time.Duration, time.Duration, error) {
	return func(dir string, length time.Duration) (latencies []time.Duration, took time.Duration, err error) {
		dir, err = filepath.Abs(dir)
		if err != nil {
			return nil, 0, err
		}
		ctx := context.Background()
		c, err := begin(ctx, dir)
		if err != nil {
			return nil, 0, err
		}
		defer func() { err = errors.Join(err, c.Close()) }()
		leader, err := c.Leader(ctx)
		if err != nil {
			return nil, 0, err
		}
		writers := make([]cluster.Writer, 0, maxConnections)
		defer func() {
			for _, w := range writers {
				err = errors.Join(err, w.Close())
			}
		}()
		for range min(clients, maxConnections) {
			w, err := c.Writer(ctx, leader)
			if err != nil {
				return nil, 0, err
			}
			writers = append(writers, w)
		}
		counts := time.Now().Add(warmUp)
		var mu sync.Mutex
		var group sync.WaitGroup
		for n := range clients {
			group.Go(func() {
				mine, failure := writeOver(ctx, writers[n%len(writers)], fmt.Sprintf("object-%d", n), counts, counts.Add(length))
				mu.Lock()
				defer mu.Unlock()
				latencies = append(latencies, mine...)
				err = errors.Join(err, failure)
			})
		}
		group.Wait()
		if err != nil {
			err = fmt.Errorf("%w%s", err, cluster.Logs(dir))
		}
		return latencies, length, err
	}
}

// writeOver writes until the end. Later results do not count, but a short run needs one on any machine.
func writeOver(ctx context.Context, w cluster.Writer, key string, counts, until time.Time) ([]time.Duration, error) {
	var latencies []time.Duration
	for {
		began := time.Now()
		ctx, cancel := context.WithTimeout(ctx, writePatience)
		err := w.Write(ctx, key)
		cancel()
		now := time.Now()
		switch {
		case err != nil:
			return latencies, err
		case now.After(until) && (latencies != nil || !report.IsShort()):
			return latencies, nil
		case began.After(counts):
			latencies = append(latencies, now.Sub(began))
		}
	}
}
