// Command address measures how long the customers of a floating address get no answer when its holder fails. Three
// machines in network namespaces each run an instance of the shop. It needs root and keepalived.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// goal is the longest gap that a trial may have.
const goal = 2 * time.Second

const declaration = `
address "four" { ip = %q }
address "six" { ip = %q }
service "shop" {
  count = 3
  artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    port        = "http"
    path        = "/healthz"
    healthy_for = "1ms"
  }
  route "shop" {
    listen = ":8080"
    port   = "http"
  }
  rollout { bake = "1s" }
}
`

func main() {
	plugs := flag.Int("plugs", 20, "how often the holder's cable is pulled")
	proxies := flag.Int("proxies", 20, "how often the holder's proxy hangs")
	report.ParseFlags("-plugs 1 -proxies 1")
	if err := run(context.Background(), *plugs, *proxies); err != nil {
		fmt.Fprintln(os.Stderr, "bench-address:", err)
		os.Exit(1)
	}
}

// stage is the cluster with its floating addresses.
type stage struct {
	lab     *lab.Lab
	cluster *node.Cluster
	ips     []string
}

// fault is a failure of a host.
type fault struct {
	name   string
	trials int
	lasts  time.Duration
	set    func(ctx context.Context, host int, on bool) error
}

func run(ctx context.Context, plugs, proxies int) (err error) {
	dir, err := node.TempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s := &stage{}
	s.lab, err = lab.New(ctx, 3)
	if err != nil {
		return err
	}
	defer func() {
		if s.cluster != nil {
			err = errors.Join(err, s.cluster.Teardown(ctx))
		}
		err = errors.Join(err, s.lab.Close())
	}()
	if err := s.start(ctx, dir); err != nil {
		return err
	}
	var rows []report.Row
	var missed error
	for _, f := range []fault{
		{"pulled plug", plugs, 5 * time.Second, s.lab.Unplug},
		{"proxy hangs", proxies, 2500 * time.Millisecond, s.pauseProxy},
	} {
		gaps, err := s.measure(ctx, f)
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		if len(gaps) == 0 {
			continue
		}
		rows = append(rows,
			report.Row{Case: f.name, Subject: "instar", Metric: "gap_median", Value: report.Median(gaps), Unit: "s"},
			report.Row{Case: f.name, Subject: "instar", Metric: "gap_max", Value: slices.Max(gaps), Unit: "s"})
		if slices.Max(gaps) >= goal.Seconds() && !report.IsShort() {
			missed = errors.Join(missed, fmt.Errorf("%s: a gap was not under %s", f.name, goal))
		}
	}
	return errors.Join(missed, report.Write(os.Stdout, "address", rows))
}

func (s *stage) start(ctx context.Context, dir string) error {
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	if err := s.lab.AddIPv6(ctx); err != nil {
		return err
	}
	s.cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: filepath.Join(repository, "build/bin"), Dir: dir, Port: 4748, Host: s.lab.Address, Wrap: s.lab.Wrap,
	})
	if err != nil {
		return err
	}
	s.ips = []string{s.lab.Address(100), s.lab.Address6(100)}
	file := filepath.Join(dir, "shop.hcl")
	text := fmt.Appendf(nil, declaration, s.ips[0], s.ips[1], filepath.Join(repository, "build/shop/1/shop"))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	out, err := s.cluster.Nodes[0].CLI(ctx, "apply", "-yes", "-timeout", "1m", file)
	if err != nil {
		status, _ := s.cluster.Nodes[0].CLI(ctx, "status")
		return fmt.Errorf("apply: %w\n%s%s", err, out, status)
	}
	return nil
}

// measure returns the gap of each trial in seconds. The holders of the two addresses fail in turn.
func (s *stage) measure(ctx context.Context, f fault) (gaps []float64, err error) {
	for trial := range f.trials {
		var holders []int
		err = waittest.Poll(ctx, time.Minute, "the cluster is whole", func() (err error) {
			holders, err = s.lab.Holders(s.ips[trial%len(s.ips)])
			if err != nil || len(holders) != 1 {
				return errors.Join(err, fmt.Errorf("the holders are %v", holders))
			}
			return s.checkWhole(ctx)
		})
		if err != nil {
			return nil, err
		}
		began := time.Now()
		if err := f.set(ctx, holders[0], true); err != nil {
			return nil, err
		}
		gap := s.watch(ctx, f.lasts).Sub(began)
		if err := f.set(ctx, holders[0], false); err != nil {
			return nil, err
		}
		fmt.Fprintf(os.Stderr, "%s %d, on n%d: %.2f s\n", f.name, trial+1, holders[0], gap.Seconds())
		gaps = append(gaps, gap.Seconds())
	}
	return gaps, nil
}

// checkWhole returns nil if every proxy sends requests to all three instances. So the next holder has open connections
// to the machine that fails.
func (s *stage) checkWhole(ctx context.Context) error {
	for i, n := range s.cluster.Nodes {
		for range 12 {
			if err := s.get(ctx, s.lab.Address(i+1)); err != nil {
				return err
			}
		}
		route, err := n.API.Route(ctx, "shop")
		isDown := func(e core.EndpointObservation) bool { return e.State != "up" || e.Requests == 0 }
		if err != nil || len(route.Observed) != 1 || len(route.Observed[0].Endpoints) != 3 ||
			slices.ContainsFunc(route.Observed[0].Endpoints, isDown) {
			return errors.Join(err, fmt.Errorf("the route on n%d: %+v", i+1, route.Observed))
		}
	}
	return nil
}

// pauseProxy is the worst way for a proxy to die: its port accepts connections, and nothing starts a new one at once.
func (s *stage) pauseProxy(ctx context.Context, host int, on bool) error {
	pids, err := s.lab.ProcessesOf(ctx, host, "instar-traffic-proxy")
	if err != nil || len(pids) != 1 {
		return errors.Join(err, fmt.Errorf("host %d has %d proxies", host, len(pids)))
	}
	if on {
		return syscall.Kill(pids[0], syscall.SIGSTOP)
	}
	return syscall.Kill(pids[0], syscall.SIGCONT)
}
