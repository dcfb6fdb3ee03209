// Command rollout measures the control plane: how many instances of a service it can replace per second, from the
// apply until the last old instance is gone. It uses a real instard, and a compute driver whose instances need no
// resources. The time for an instance must not grow with their number.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/bench/process"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/node"
)

func main() {
	sizes := flag.String("sizes", "100,1000,10000", "numbers of instances")
	rounds := flag.Int("rounds", 3, "replacements per size; the median counts")
	report.ParseFlags("-sizes 10 -rounds 1")
	if err := run(context.Background(), *sizes, *rounds); err != nil {
		fmt.Fprintln(os.Stderr, "bench-rollout:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, sizes string, rounds int) error {
	var rows []report.Row
	for text := range strings.SplitSeq(sizes, ",") {
		n, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		more, err := measure(ctx, n, rounds)
		if err != nil {
			return fmt.Errorf("%d instances: %w", n, err)
		}
		rows = append(rows, more...)
	}
	return report.Write(os.Stdout, "rollout", rows)
}

// bench is a daemon with the driver noop, and a listener for its health checks.
type bench struct {
	dir      string
	node     *node.Node
	listener net.Listener
	version  int
}

func measure(ctx context.Context, n, rounds int) (rows []report.Row, err error) {
	b, err := open(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.replace(ctx, n); err != nil { // the first deployment, which replaces nothing
		return nil, err
	}
	var rate, cpu, records []float64
	for range rounds {
		began, used, seq, err := b.state(ctx)
		if err != nil {
			return nil, err
		}
		if err := b.replace(ctx, n); err != nil {
			return nil, err
		}
		ended, usedThen, seqThen, err := b.state(ctx)
		if err != nil {
			return nil, err
		}
		rate = append(rate, float64(n)/ended.Sub(began).Seconds())
		cpu = append(cpu, float64((usedThen-used).Microseconds())/float64(n))
		records = append(records, float64(seqThen-seq)/float64(n))
	}
	row := func(metric string, values []float64, unit string) report.Row {
		return report.Row{Case: fmt.Sprint(n), Subject: "instar", Metric: metric, Value: report.Median(values), Unit: unit}
	}
	return []report.Row{
		row("replaced", rate, "instances/s"), row("cpu_of_instard", cpu, "µs/instance"),
		row("records", records, "1/instance"),
	}, nil
}

func open(ctx context.Context) (b *bench, err error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	b = &bench{}
	b.dir, err = node.TempDir()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, b.close())
		}
	}()
	b.listener, err = net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go accept(b.listener)
	drivers := filepath.Join(b.dir, "drivers")
	if err := node.BuildPackage(ctx, repository, "./e2e/bench/rollout/noop",
		filepath.Join(drivers, "instar-compute-noop")); err != nil {
		return nil, err
	}
	config := filepath.Join(b.dir, "instard.hcl")
	text := fmt.Sprintf(
		"node { name = \"n1\" }\nplugin_dirs = [%q]\nlog { level = \"warn\" }\ncompute \"noop\" \"local\" {}\n", drivers)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	data := filepath.Join(b.dir, "d")
	if err := node.Lock(ctx, filepath.Join(repository, "build/bin"), data,
		filepath.Join(drivers, "instar-compute-noop")); err != nil {
		return nil, err
	}
	b.node, err = node.Start(ctx, node.Options{Bin: filepath.Join(repository, "build/bin"), DataDir: data, Config: config})
	return b, err
}

// accept accepts the health checks of all instances.
func accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = io.WriteString(conn, "ready") // a check waits whether the server closes the connection, unless it sends data
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}()
	}
}

func (b *bench) close() error {
	var err error
	if b.node != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		err = b.node.Teardown(ctx)
	}
	if b.listener != nil {
		err = errors.Join(err, b.listener.Close())
	}
	return errors.Join(err, os.RemoveAll(b.dir))
}

// state returns the time, the CPU time of instard, and the latest record.
func (b *bench) state(ctx context.Context) (time.Time, time.Duration, uint64, error) {
	usage, err := process.Read(b.node.Pid())
	if err != nil {
		return time.Time{}, 0, 0, err
	}
	health, err := b.node.API.Health(ctx)
	return time.Now(), usage.CPU, health.Seq, err
}

// replace deploys the next revision with n instances and waits until the previous one is gone.
func (b *bench) replace(ctx context.Context, n int) error {
	b.version++
	spec := core.Spec{
		Compute: core.Compute{Driver: "noop"}, Artifact: core.Artifact{Source: "noop"},
		Ports: []core.Port{{Name: "http", Number: b.listener.Addr().(*net.TCPAddr).Port}},
		Env:   map[string]string{"VERSION": strconv.Itoa(b.version)},
		Health: []core.HealthCheck{{
			Type: core.CheckTCP, Port: "http", Interval: core.Duration(time.Hour), Timeout: core.Duration(10 * time.Second),
			HealthyFor: core.Duration(time.Millisecond), Failures: 3,
		}},
		Rollout: core.RolloutSpec{Strategy: core.StrategyBlueGreen, ProgressDeadline: core.Duration(10 * time.Minute)},
		Grace:   core.Duration(time.Second),
	}
	set := core.Set{Services: []core.Declared{{Name: "bench", Count: n, Spec: spec}}}
	applied, err := b.node.API.Apply(ctx, client.Write{}, set, nil)
	if err != nil {
		return err
	}
	if len(applied.Rollouts) != 1 {
		return fmt.Errorf("the apply began %d rollouts, want 1", len(applied.Rollouts))
	}
	return b.over(ctx, applied.Rollouts[0], applied.Receipt.Seq)
}

// over follows the log until the rollout has ended and the replaced instances are deleted. It uses only requests
// whose cost does not depend on the number of instances.
func (b *bench) over(ctx context.Context, id string, after uint64) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	for event, err := range b.node.API.Watch(ctx, client.Watch{After: after - 1, Kinds: []core.Kind{core.KindRollout}}) {
		if err != nil {
			return fmt.Errorf("rollout %s: %w", id, err)
		}
		var rollout core.Rollout
		if event.Kind == "" || event.ID != id {
			continue
		}
		if err := json.Unmarshal(event.Object, &rollout); err != nil {
			return err
		}
		switch {
		case rollout.Phase == core.RolloutSucceeded:
			return b.gone(ctx, rollout.From)
		case rollout.Phase.Over():
			return fmt.Errorf("rollout %s is %s: %+v", id, rollout.Phase, rollout.Failure)
		}
	}
	return fmt.Errorf("rollout %s: %w", id, ctx.Err())
}

// gone waits until a revision has no instances.
func (b *bench) gone(ctx context.Context, revision int) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for revision != 0 {
		page, err := b.node.API.Instances(ctx, client.List{Service: "bench", Limit: 1, Revision: revision})
		if err != nil {
			return err
		}
		if len(page.Items) == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
