// Command store measures commits of values of 1 KiB: run `go run ./e2e/bench/store` in the root of the repository.
//
// The first part uses a single node in this process, and compares it with plain appends to a file with fsync on the
// same disk. A commit is one durable write to the Raft log. So a single writer is limited by the disk, and several
// writers share its writes. The state file follows with about ten synced writes per second on the same disk.
//
// The second part uses three nodes in separate processes and sends writes to the leader over the network. It compares
// them with etcd 3 under the same load: the same number of connections (at most 16, all to the leader), TLS with
// client certificates, and files on the same disk. Each writer has its own key and one open write. Run it on an idle
// machine, because load, leader and followers share its processors.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/bench/cluster"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/raftstore"
	"github.com/instarhq/instar/sdk/kit/english"
)

const valueBytes = 1024

func main() {
	dir := flag.String("dir", "build", "measure on the disk of this directory")
	rounds := flag.Int("rounds", 3, "how often each case is run, in turn with the others")
	seconds := flag.Float64("seconds", 3, "length of a run")
	report.ParseFlags("-rounds 1 -seconds 0.1")
	cluster.Main()
	length := time.Duration(*seconds * float64(time.Second))
	if err := run(*dir, *rounds, length); err != nil {
		fmt.Fprintln(os.Stderr, "bench store:", err)
		os.Exit(1)
	}
}

// benchmark is a measured operation. run returns the latencies.
type benchmark struct {
	name, subject string
	run           func(dir string, length time.Duration) ([]time.Duration, time.Duration, error)
}

func run(dir string, rounds int, length time.Duration) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	benchmarks := []benchmark{{"1 node, 1 writer", "append+fsync", appendAndSync}}
	counts := []int{1, 16, 256}
	if report.IsShort() {
		counts = []int{16}
	}
	for _, writers := range counts {
		benchmarks = append(benchmarks, benchmark{
			"1 node, " + english.Count(writers, "writer"), "instar",
			func(dir string, length time.Duration) ([]time.Duration, time.Duration, error) {
				return commit(dir, writers, length)
			},
		})
	}
	for _, clients := range counts {
		name := "3 nodes, " + english.Count(clients, "client")
		benchmarks = append(benchmarks,
			benchmark{name, "instar", overNetwork(cluster.StartInstar, clients)},
			benchmark{name, "etcd", overNetwork(cluster.StartEtcd, clients)})
	}
	results := make([]measured, len(benchmarks))
	for range rounds {
		for i, b := range benchmarks {
			if err := results[i].add(b, dir, length); err != nil {
				return fmt.Errorf("%s, %s: %w", b.name, b.subject, err)
			}
		}
	}
	var rows []report.Row
	for i, b := range benchmarks {
		rows = append(rows,
			report.Row{Case: b.name, Subject: b.subject, Metric: "rate", Value: report.Median(results[i].rates), Unit: "1/s"},
			report.Row{Case: b.name, Subject: b.subject, Metric: "p50", Value: report.Median(results[i].p50), Unit: "ms"},
			report.Row{Case: b.name, Subject: b.subject, Metric: "p99", Value: report.Median(results[i].p99), Unit: "ms"},
		)
	}
	return report.Write(os.Stdout, "store", rows)
}

// measured has one value for each round.
type measured struct{ rates, p50, p99 []float64 }

func (m *measured) add(b benchmark, dir string, length time.Duration) (err error) {
	work, err := os.MkdirTemp(dir, "bench-store-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	latencies, took, err := b.run(work, length)
	if err != nil {
		return err
	}
	if len(latencies) == 0 {
		return errors.New("nothing was done in the time")
	}
	slices.Sort(latencies)
	at := func(share float64) float64 {
		return float64(latencies[int(share*float64(len(latencies)-1))]) / float64(time.Millisecond)
	}
	m.rates = append(m.rates, float64(len(latencies))/took.Seconds())
	m.p50 = append(m.p50, at(0.5))
	m.p99 = append(m.p99, at(0.99))
	return nil
}

func appendAndSync(dir string, length time.Duration) (latencies []time.Duration, took time.Duration, err error) {
	file, err := os.OpenFile(filepath.Join(dir, "raw"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	value := make([]byte, valueBytes)
	begin := time.Now()
	for last := begin; last.Sub(begin) < length; {
		if _, err := file.Write(value); err != nil {
			return nil, 0, err
		}
		if err := file.Sync(); err != nil {
			return nil, 0, err
		}
		now := time.Now()
		latencies = append(latencies, now.Sub(last))
		last = now
	}
	return latencies, time.Since(begin), nil
}

// commit lets writers repeatedly write their own objects, like agents and controllers do.
func commit(dir string, writers int, length time.Duration) (latencies []time.Duration, took time.Duration, err error) {
	ctx := context.Background()
	s, err := raftstore.Open(ctx, raftstore.Config{Dir: dir, Node: "n1"})
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	value := slices.Repeat([]byte("x"), valueBytes)
	value[0], value[valueBytes-1] = '"', '"'
	var mu sync.Mutex
	var group sync.WaitGroup
	begin := time.Now()
	for w := range writers {
		group.Go(func() {
			mine, failure := write(ctx, s, fmt.Sprintf("object-%d", w), value, begin.Add(length))
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, mine...)
			err = errors.Join(err, failure)
		})
	}
	group.Wait()
	return latencies, time.Since(begin), err
}

func write(ctx context.Context, s core.Proposer, id string, value []byte, until time.Time) ([]time.Duration, error) {
	var latencies []time.Duration
	seq := uint64(0)
	for last := time.Now(); last.Before(until) || latencies == nil; {
		receipt, err := s.Propose(ctx, core.Txn{
			Meta: core.Meta{Principal: "bench", Verb: "bench.write"},
			Ops:  []core.Op{{Kind: core.KindInstanceStatus, ID: id, Value: value, IfSeq: seq}},
		})
		if err != nil {
			return latencies, err
		}
		seq = receipt.Seq
		now := time.Now()
		latencies = append(latencies, now.Sub(last))
		last = now
	}
	return latencies, nil
}
