package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/light"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// inPool is a service of which each machine has room for one instance.
const inPool = `service "hello" {
  artifact { source = "./hello" }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/"
    healthy_for = "100ms"
  }
  resources { memory = "%dMiB" }
  constraint {
    attribute = "instar.pool"
    value     = "workers"
  }
  route "hello" { listen = "%s:8080" }
  rollout { bake = "0s" }
}`

// poolStage is one voter, which is the host of a pool of light machines.
type poolStage struct {
	pool  light.Pool
	voter *node.Node
}

// growPool measures the time from the lack of room to the first answer from a new machine, and how much of it the
// machine has needed to start.
func growPool(ctx context.Context, rounds int) (rows []report.Row, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(rounds+1)*2*time.Minute)
	defer cancel()
	dir, err := node.TempDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	hosts, err := lab.New(ctx, 1)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, hosts.Close()) }()
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}

	s := &poolStage{pool: light.Pool{
		Dir: dir, Bin: filepath.Join(repository, "build/bin"), Lab: hosts, Min: 1, Max: 2,
		More: "scale {\n in { window = \"0s\" }\n}\nrollout { bake = \"0s\" }",
	}}
	cluster, err := node.StartCluster(ctx, node.ClusterOptions{
		Bin: s.pool.Bin, Dir: dir, Voters: 1, Host: hosts.Address, Port: 4748, Wrap: hosts.Enter,
		Config: light.HostTarget + "traffic \"proxy\" \"local\" {}\n",
	})
	defer func() { err = errors.Join(err, cluster.Teardown(context.WithoutCancel(ctx))) }()
	if err != nil {
		return nil, err
	}
	s.voter = cluster.Nodes[0]
	if err := s.deploy(ctx, repository); err != nil {
		return nil, err
	}

	var totals, starts, added []float64
	for range rounds {
		total, start, err := s.round(ctx)
		if err != nil {
			return nil, err
		}
		totals, starts = append(totals, total.Seconds()), append(starts, start.Seconds())
		added = append(added, (total - start).Seconds())
	}
	name := fmt.Sprintf("lack of room in a pool, %d rounds", rounds)
	return []report.Row{
		{Case: name, Subject: "instar", Metric: "all", Value: report.Median(totals), Unit: "s"},
		{Case: name, Subject: "the machine by itself", Metric: "start", Value: report.Median(starts), Unit: "s"},
		{Case: name, Subject: "instar", Metric: "added", Value: report.Median(added), Unit: "s"},
	}, nil
}

func (s *poolStage) run(ctx context.Context, args ...string) error {
	if out, err := s.voter.CLI(ctx, args...); err != nil {
		return fmt.Errorf("instar %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

func (s *poolStage) deploy(ctx context.Context, repository string) error {
	dir := s.pool.Dir
	err := errors.Join(s.pool.Prepare(), s.run(ctx, "module", "get", "pool", dir+"/modules/pool"),
		node.BuildPackage(ctx, repository, "./examples/hello", dir+"/hello/hello"),
		os.WriteFile(dir+"/pool.hcl", []byte(s.pool.Declaration()), 0o600))
	if err != nil {
		return err
	}
	if err := s.run(ctx, "apply", "-yes", dir+"/pool.hcl"); err != nil {
		return err
	}

	memory, err := light.Memory()
	if err != nil {
		return err
	}
	service := fmt.Appendf(nil, inPool, memory*60/100>>20, s.pool.Lab.Address(1))
	return errors.Join(os.WriteFile(dir+"/hello.hcl", service, 0o600), s.run(ctx, "apply", "-yes", dir+"/hello.hcl"))
}

// round asks for a second instance, and then lets the pool shrink again. The start of the machine ends when it runs the
// start script, so the start and the join of its instard count as instar's time.
func (s *poolStage) round(ctx context.Context) (total, start time.Duration, _ error) {
	first, err := s.ask(ctx)
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := s.run(ctx, "service", "scale", "-detach", "hello", "2"); err != nil {
		return 0, 0, err
	}
	for answer := first; answer == first; {
		answer, err = s.ask(ctx)
		if err != nil {
			return 0, 0, err
		}
	}
	total = time.Since(began)

	machines, err := s.voter.API.Instances(ctx, client.List{Service: "workers"})
	if err != nil {
		return 0, 0, err
	}
	boots, err := s.pool.Boots()
	if err != nil {
		return 0, 0, err
	}
	for _, m := range machines.Items {
		if m.Instance.Created.After(began) {
			start = boots[m.Instance.ID].Sub(m.Instance.Created)
		}
	}

	err = s.run(ctx, "service", "scale", "hello", "1")
	for err == nil && len(s.pool.Running()) > 1 {
		err = retry.Pause(ctx, time.Second)
	}
	return total, start, err
}

// ask returns an answer of the service, which names its instance. It sends at most 20 requests a second.
func (s *poolStage) ask(ctx context.Context) (string, error) {
	if err := retry.Pause(ctx, 50*time.Millisecond); err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.pool.Lab.Address(1)+":8080", nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Transport{DialContext: s.pool.Lab.Dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }() // it was only read

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, answer)
	}
	return string(answer), err
}
