package drivers

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const localProxy = "traffic \"proxy\" \"local\" {}\n"

// site is a cluster that uses a shared backend. Commands go to its last node, which has a proxy.
type site struct {
	*harness.Cluster
	backend *sharedBackend
	members *node.Cluster // nil: the node is standalone
}

func (b *sharedBackend) newSite(t *testing.T) *site {
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	return &site{Cluster: &harness.Cluster{T: t, Dir: dir}, backend: b}
}

func (s *site) endWithTest(nodes ...*node.Node) {
	s.Cleanup(func() {
		if s.Failed() {
			out, _ := nodes[len(nodes)-1].CLI(context.Background(), "status")
			s.Log(out)
		}
		node.KeepLogs(s.T, nodes...)
		for _, n := range nodes {
			s.backend.tearDown(s.T, n)
		}
	})
}

// startTrio starts three voters.
func (b *sharedBackend) startTrio(t *testing.T) *site {
	s := b.newSite(t)
	var err error
	s.members, err = node.StartCluster(t.Context(), node.ClusterOptions{
		Bin: b.bin, Dir: s.Dir, Port: 4748, Wrap: func(_ int, command []string) []string { return b.Wrap(1, command) },
		NodeConfig: func(i int) string { return b.targets + map[int]string{3: localProxy}[i] },
	})
	s.endWithTest(s.members.Nodes...)
	harness.FailOn(t, err)

	s.Node = s.members.Nodes[2]
	s.holder()
	return s
}

// startMachine starts an empty standalone node.
func (b *sharedBackend) startMachine(t *testing.T, name, targets string) *site {
	s := b.newSite(t)
	data := filepath.Join(s.Dir, name)
	text := fmt.Sprintf("data_dir = %q\nnode { name = %q }\n", data, name) + targets + localProxy
	harness.FailOn(t, os.WriteFile(data+".hcl", []byte(text), 0o600))

	var err error
	s.Node, err = node.Start(t.Context(), node.Options{
		Bin: b.bin, DataDir: data, Config: data + ".hcl",
		Wrap: func(command []string) []string { return b.Wrap(max(b.host, 1), command) },
	})
	s.endWithTest(s.Node)
	harness.FailOn(t, err)
	return s
}

// reconfigure replaces a text in the configuration of a node, and restarts it.
func (s *site) reconfigure(n *node.Node, old, next string) {
	text, err := os.ReadFile(n.DataDir() + ".hcl")
	harness.FailOn(s.T, err)
	harness.FailOn(s.T, os.WriteFile(n.DataDir()+".hcl", []byte(strings.Replace(string(text), old, next, 1)), 0o600))
	harness.FailOn(s.T, n.Restart(s.Context()))
}

// holder waits until all shared targets are controlled by none of some nodes, and returns that of the compute target.
func (s *site) holder(not ...string) (name string) {
	s.Helper()
	waittest.For(s, "the leases have a holder", func() error {
		page, err := s.Node.API.Targets(s.Context(), client.List{})
		name = ""
		for _, v := range page.Items {
			if v.Scope == core.ScopeCluster && (v.Uncontrolled != "" || slices.Contains(not, v.Node)) {
				return fmt.Errorf("%+v", v)
			}
			if v.ID == s.backend.id && !v.Backend.IsZero() {
				name = v.Node
			}
		}
		if name == "" {
			return fmt.Errorf("no holder: %w", err)
		}
		return nil
	})
	return name
}

// service declares one of three services: web has a route, job must run once, and any other is plain.
func (b *sharedBackend) service(name, version string) string {
	more := "rollout {\nbake = \"0s\"\nkeep_previous = \"0s\"\n}"
	switch {
	case name == "job":
		more = "instances = \"single\"\nrollout { bake = \"0s\" }"
	case name == "web" && b.route != "":
		more += "\nroute \"web\" {\ndrain = \"1s\"\n" + b.route + "\n}"
	}
	return fmt.Sprintf("service %q {\n%s\nenv = { SHOP_VERSION = %q }\n%s\n}\n", name, b.workload, version, more)
}

func (s *site) release(version string) {
	s.Helper()
	s.ApplyDeclarations(s.backend.service("web", version) + s.backend.service("job", version))
	s.awaitVersion(version)
}

// restore restores the site. The command must end, and name the next step; the services do not serve before that.
func (s *site) restore(repository, password string) {
	s.Helper()
	code, out := s.Instar("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	s.Log(out)
	if code != 1 || !strings.Contains(out, "instar target resume") {
		s.Fatalf("the restore has exit code %d, or does not name the resume", code)
	}
}

// awaitVersion waits until a customer gets a version.
func (s *site) awaitVersion(version string) {
	s.Helper()
	if s.backend.route == "" {
		return
	}
	address := s.backend.address()
	waittest.For(s, "a customer gets "+version, func() error {
		resp, err := s.backend.client().Get("http://" + address)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), version) {
			return fmt.Errorf("%s: %.200s", resp.Status, body)
		}
		return nil
	})
}

// running returns the backend's own list, sorted.
func (s *site) running() (ids []string) {
	s.Helper()
	waittest.For(s, "the backend answers", func() (err error) {
		ids, err = s.backend.list()
		return err
	})
	return slices.Sorted(slices.Values(ids))
}

// agrees waits until instar lists so many healthy and unknown instances, and the backend lists exactly these.
func (s *site) agrees(event string, healthy, unknown int) (ids []string) {
	s.Helper()
	waittest.For(s, "the lists are equal after "+event, func() error {
		page, err := s.Node.API.InstancesWithUnknown(s.Context(), client.List{})
		if err != nil {
			return err
		}

		ids = nil
		var h, u int
		for _, v := range page.Items {
			ids = append(ids, v.Instance.ID)
			if v.Unknown {
				u++
			} else if v.Status != nil && v.Status.Healthy {
				h++
			}
		}
		if h != healthy || u != unknown || len(ids) != h+u {
			return fmt.Errorf("of %v, %d are healthy and %d unknown", ids, h, u)
		}
		if there := s.running(); !slices.Equal(ids, there) {
			return fmt.Errorf("instar lists %v, the backend %v", ids, there)
		}
		return nil
	})
	s.Logf("after %s: %v", event, ids)
	return ids
}

func (s *site) wantRunning(event string, want []string) {
	s.Helper()
	if got := s.running(); !slices.Equal(got, want) {
		s.Fatalf("after %s the backend has %v, want %v", event, got, want)
	}
}

// watchSingle fails the test if the backend ever lists two instances of job.
func (b *sharedBackend) watchSingle(t *testing.T) {
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	watching.Go(func() {
		for retry.Pause(t.Context(), time.Second) == nil {
			ids, _ := b.list() // it may be throttled
			jobs := slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, "job-") })
			if len(jobs) > 1 {
				t.Errorf("the single service runs twice: %v", jobs)
				return
			}
		}
	})
}
