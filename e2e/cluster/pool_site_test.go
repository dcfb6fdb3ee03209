package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/light"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// poolSite has three voters, which are the hosts of a pool of light machines, and carry the routes.
type poolSite struct {
	*harness.Replicated
	pool   light.Pool
	memory int64 // of each machine, in bytes
}

// quickPool shortens the waits of a pool.
const quickPool = `rollout { bake = "0s" }
    scale {
      in { window = "10s" }
    }`

func openPoolSite(t *testing.T, limit time.Duration) *poolSite {
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })

	members, _ := harness.NewMembersBy(t, harness.Built.Bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		o.Member = `node_grace = "20s"`
		o.NodeConfig = func(i int) string {
			config := fmt.Sprintf("%straffic \"proxy\" \"edge%d\" {}\n", light.HostTarget, i)
			config += "maintenance { command = [\"/bin/true\"] }\n"
			if i == 1 {
				config += fmt.Sprintf("compute \"terraform\" \"cloud\" { modules = [%q] }\n", dir)
			}
			return config
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)

	s := &poolSite{Replicated: &harness.Replicated{Members: members, T: t, Ctx: ctx, Dir: dir}}
	s.pool = light.Pool{Dir: dir, Bin: harness.Built.Bin, Lab: members.Hosts, Min: 1, Max: 5, More: quickPool}
	harness.FailOn(t, s.pool.Prepare())
	s.Must("module", "get", "pool", filepath.Join(dir, "modules", "pool"))
	s.memory, err = light.Memory()
	harness.FailOn(t, err)
	return s
}

func (s *poolSite) api() *client.Client { return s.Nodes[s.At].API }

func (s *poolSite) try(args ...string) (string, error) { return s.Nodes[s.At].CLI(s.Ctx, args...) }

func (s *poolSite) await(what string, check func() error) {
	s.T.Helper()
	harness.FailOn(s.T, waittest.Poll(s.Ctx, 4*time.Minute, what, func() error {
		err := check()
		if err != nil {
			_ = retry.Pause(s.Ctx, 300*time.Millisecond) // the machines need the processors
		}
		return err
	}))
}

func (s *poolSite) declarePool() string { return s.File(s.pool.Declaration()) }

func (s *poolSite) release(image string) {
	s.T.Helper()
	s.pool.Image = image
	s.T.Log(s.Must("apply", "-yes", s.declarePool()))
}

// inPool declares a service of the pool, which reserves a share of a machine's memory.
func (s *poolSite) inPool(name string, percent int64, more string) string {
	return s.File(fmt.Sprintf(`service %q {
  artifact { source = %q }
  compute "process" {
    command = ["sh", "-c", "! test -e /etc/%s && exec ./hello 127.0.0.1:${port.http}"]
  }
  env = { GREETING = "hello" }
  port "http" {}
  health "http" {
    path        = "/"
    interval    = "1s"
    timeout     = "10s"
    healthy_for = "500ms"
  }
  resources { memory = "%dMiB" }
  constraint {
    attribute = "instar.pool"
    value     = "workers"
  }
  rollout { bake = "0s" }
  %s
}`, name, harness.Built.Hello, light.LacksLibrary, s.memory*percent/100>>20, more))
}

// serve runs the service hello in the pool, and sends requests to it through the routes of some hosts.
func (s *poolSite) serve(count int, percent int64, hosts ...int) *harness.Customers {
	s.T.Helper()
	more := fmt.Sprintf("count = %d\n", count)
	var addresses []string
	for _, i := range hosts {
		addresses = append(addresses, s.Addresses()[i])
		more += fmt.Sprintf("route \"web%d\" {\n target = \"edge%[1]d\"\n listen = %q\n}\n", i+1, s.Addresses()[i])
	}
	s.Must("apply", "-yes", s.inPool("hello", percent, more))
	return harness.StartCustomers(s.Dial, addresses)
}

func (s *poolSite) instances(service string) []core.InstanceView {
	page, _ := s.api().Instances(s.Ctx, client.List{Service: service}) // the callers ask again
	return page.Items
}

// nodesOf returns the nodes on which the healthy instances of a service run.
func (s *poolSite) nodesOf(service string) (nodes []string) {
	for _, v := range s.instances(service) {
		if v.Instance.Desired == core.DesiredRun && v.Status != nil && v.Status.Healthy {
			nodes = append(nodes, v.Instance.Node)
		}
	}
	return nodes
}

// awaitMachines waits until the kernel runs some number of machines, which are the pool's healthy instances and the
// only workers of the cluster. No token may be left.
func (s *poolSite) awaitMachines(count int) (names []string) {
	s.T.Helper()
	s.await(fmt.Sprint(count, " machines"), func() error {
		names = slices.Sorted(maps.Keys(s.pool.Running()))
		var instances, workers []string
		for _, v := range s.instances("workers") {
			isHealthy := v.Status != nil && v.Status.Healthy
			if !isHealthy || v.Instance.Desired != core.DesiredRun {
				return fmt.Errorf("%s is to %s, and is %+v", v.Instance.ID, v.Instance.Desired, v.Status)
			}
			instances = append(instances, v.Instance.ID)
		}
		status, err := s.api().ClusterStatus(s.Ctx)
		for _, m := range status.Members {
			if m.Member.Role == core.RoleWorker {
				workers = append(workers, m.Member.Name)
			}
		}

		slices.Sort(instances)
		slices.Sort(workers)
		if len(names) != count || !slices.Equal(names, instances) || !slices.Equal(names, workers) {
			return errors.Join(fmt.Errorf("%v run; instances: %v; workers: %v", names, instances, workers), err)
		}
		tokens, err := s.api().JoinTokens(s.Ctx)
		if slices.ContainsFunc(tokens, func(t core.JoinToken) bool { return t.Pool != "" }) {
			return fmt.Errorf("tokens are left: %+v", tokens)
		}
		return err
	})
	return names
}

// wantRefusal runs a command that must fail with some words.
func (s *poolSite) wantRefusal(words string, args ...string) {
	s.T.Helper()
	out, err := s.try(args...)
	s.T.Logf("$ instar %s\n%s", strings.Join(args, " "), out)
	if err == nil || !strings.Contains(out, words) {
		s.T.Fatalf("it should fail, and say %q: %v", words, err)
	}
}

func (s *poolSite) show(args ...string) string {
	out, _ := s.try(args...) // a finding is an exit code
	s.T.Logf("$ instar %s\n%s", strings.Join(args, " "), out)
	return out
}
