package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// releasedPrograms are the programs of the release that the tests run.
var releasedPrograms = []string{
	"instard", "instar", "instar-compute-process", "instar-traffic-proxy", "instar-traffic-relay",
	"instar-traffic-haproxy",
}

// buildingRelease lets one test build, and the others wait: Go does not share the work of builds that run at once.
var buildingRelease sync.Mutex

// releaseOfLevel11 is the newest release that neither compares copies nor records the settings of nodes.
const releaseOfLevel11 = "717ae884"

// releasedBinaries returns the folder with the programs of the last release.
func releasedBinaries(t *testing.T) string {
	t.Helper()
	last, err := os.ReadFile(filepath.Join(releasedDir, "last"))
	harness.FailOn(t, err)
	return binariesOf(t, strings.TrimSpace(string(last)))
}

// binariesOf builds a release from the history of the repository, once for each machine.
func binariesOf(t *testing.T, release string) string {
	t.Helper()
	buildingRelease.Lock()
	defer buildingRelease.Unlock()
	cache, err := os.UserCacheDir()
	harness.FailOn(t, err)
	bin := filepath.Join(cache, "instar", "released", release+"-"+runtime.Version(),
		strings.Join(releasedPrograms, "+"))
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	harness.FailOn(t, os.MkdirAll(filepath.Dir(bin), 0o755))
	top, err := os.MkdirTemp(filepath.Dir(bin), "building-") //nolint:usetesting // on the same file system as the cache
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(top)) })
	source, fresh := filepath.Join(top, "source"), filepath.Join(top, "bin")
	harness.FailOn(t, os.Mkdir(source, 0o755))
	archive := exec.CommandContext(t.Context(), "git", "-C", harness.Built.Repository, "archive", "-o", source+".tar",
		release)
	if out, err := archive.CombinedOutput(); err != nil {
		t.Fatalf("a release is built from the history of a whole clone (git fetch --unshallow): %v\n%s", err, out)
	}
	harness.Execute(t, "tar", "-xf", source+".tar", "-C", source)
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags=-s -w", "-o", fresh+"/")
	for _, name := range releasedPrograms {
		build.Args = append(build.Args, "./cmd/"+name)
	}
	build.Dir, build.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the release %s: %v\n%s", release, err, out)
	}
	if err := os.Rename(fresh, bin); err != nil && !errors.Is(err, os.ErrExist) { // another process was faster
		t.Fatal(err)
	}
	return bin
}

// site is a cluster of three machines. Each has its own address and binaries.
type site struct {
	*testing.T
	*node.Cluster
	hosts  *lab.Lab
	dir    string
	births *harness.Register
	ctx    context.Context
}

func newSite(t *testing.T, bin string) *site {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	t.Cleanup(cancel)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	s := &site{T: t, dir: dir, births: &harness.Register{URL: filepath.Join(dir, "births")}, ctx: ctx}
	harness.FailOn(t, os.WriteFile(s.births.URL, nil, 0o600))
	harness.FailOn(t, os.Chmod(s.births.URL, 0o666)) // instances run as other users
	t.Cleanup(s.tearDown)
	s.hosts, err = lab.New(ctx, 3)
	harness.FailOn(t, err)
	old := filepath.Join(dir, "old") // on the same file system as the machines
	harness.Execute(t, "cp", "-r", bin, old)
	for i := 1; i <= 3; i++ {
		s.install(i, old)
	}
	s.Cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: old, Dir: dir, Voters: 3, Host: s.hosts.Address, Port: 4748,
		Wrap: func(i int, command []string) []string {
			return s.hosts.Wrap(i, append([]string{filepath.Join(s.bin(i), "instard")}, command[1:]...))
		},
	})
	harness.FailOn(t, err)
	return s
}

// bin returns the directory with the binaries of machine i.
func (s *site) bin(i int) string { return filepath.Join(s.dir, fmt.Sprint("bin", i)) }

// install replaces the binaries of a machine.
func (s *site) install(i int, from string) {
	s.Helper()
	installPrograms(s.T, from, s.bin(i))
}

// installPrograms replaces the programs in the folder bin, like a package. Both folders are on one file system.
func installPrograms(t *testing.T, from, bin string) {
	t.Helper()
	harness.FailOn(t, os.MkdirAll(bin, 0o755))
	programs, err := os.ReadDir(from)
	harness.FailOn(t, err)
	for _, program := range programs {
		fresh := filepath.Join(bin, ".new")
		harness.FailOn(t, os.Link(filepath.Join(from, program.Name()), fresh))
		harness.FailOn(t, os.Rename(fresh, filepath.Join(bin, program.Name())))
	}
}

func (s *site) tearDown() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	var errs []error
	if s.Cluster != nil {
		node.KeepLogs(s, s.Nodes...)
		errs = append(errs, s.Teardown(ctx))
	}
	if s.hosts != nil {
		for i := 1; i <= 3; i++ {
			errs = append(errs, s.hosts.Vanish(ctx, i))
		}
		errs = append(errs, s.hosts.Close())
	}
	if err := errors.Join(append(errs, os.RemoveAll(s.dir))...); err != nil {
		s.Error(err)
	}
}

// apply declares the service through a machine, and waits for the end of the rollout.
func (s *site) apply(at int, greeting string, more ...string) {
	s.Helper()
	args := []string{
		"apply", "-yes", "-var", "artifact=" + harness.Built.Hello, "-var", "births=" + s.births.URL,
		"-var", "greeting=" + greeting,
	}
	out, err := s.Nodes[at-1].CLI(s.ctx, append(append(args, more...), "testdata/upgrade.hcl")...)
	if err != nil {
		s.Fatalf("apply at n%d: %v\n%s", at, err, out)
	}
}

// await polls until lacking returns an empty text.
func (s *site) await(what string, lacking func() string) {
	s.Helper()
	waittest.For(s, what, func() error {
		if lack := lacking(); lack != "" {
			return errors.New(lack)
		}
		return nil
	})
}

// awaitNewDrivers waits until the drivers of machine i run its present binaries.
func (s *site) awaitNewDrivers(i int) {
	s.Helper()
	waittest.For(s, fmt.Sprintf("all drivers of n%d are replaced", i), func() error {
		return s.Nodes[i-1].CheckDriversRun(s.bin(i))
	})
}

// unreached sends requests to the proxy of machine i until every instance has answered, and returns how many have
// not. The previous release announced instances to all machines with addresses of the loopback interface.
func (s *site) unreached(i int) string {
	c := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.hosts.Dial}}
	seen := map[string]bool{}
	for range 30 {
		resp, err := c.Get("http://" + s.hosts.Address(i) + ":8080")
		if err != nil {
			return err.Error()
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			return err.Error()
		}
		_, instance, _ := strings.Cut(string(body), " from ")
		seen[instance] = true
	}
	if len(seen) != 3 {
		return fmt.Sprintf("the proxy of n%d reaches %d of 3 instances", i, len(seen))
	}
	return ""
}

// TestUpgradeFromTheLastRelease replaces the binaries of three machines, one after the other, under load. The drivers
// are upgraded, too, the instances keep running and stay reachable from every machine, and no request fails.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	soak.Only(t, soak.Upgrade) // building the previous release takes minutes
	t.Parallel()
	s := newSite(t, releasedBinaries(t))
	s.apply(1, "hello")
	var addresses []string
	for i := 1; i <= 3; i++ {
		addresses = append(addresses, s.hosts.Address(i)+":8080")
	}
	before := s.births.Alive()
	shoppers := harness.StartCustomers(s.hosts.Dial, addresses)
	for i := 1; i <= 3; i++ {
		s.install(i, harness.Built.Bin)
		s.Nodes[i-1].Use(harness.Built.Bin) // for the client and the teardown
		harness.FailOn(t, s.Nodes[i-1].Restart(s.ctx))
		harness.FailOn(t, s.AwaitVoters(s.ctx, 3))
		s.awaitNewDrivers(i)
	}
	if now := s.births.Alive(); !harness.SameKeys(now, before) {
		t.Errorf("instances %v ran before the upgrade, %v run after it", before, now)
	}
	for i := 1; i <= 3; i++ {
		s.await("every proxy reaches every instance", func() string { return s.unreached(i) })
	}
	s.apply(2, "hello again")
	shoppers.Leave(t)
	s.judge()
}

// TestUpgradeInTheMiddleOfRollouts replaces the binaries of each machine during a rollout, which a leader of another
// version may continue. All rollouts succeed, and no request fails.
func TestUpgradeInTheMiddleOfRollouts(t *testing.T) {
	soak.Only(t, soak.Upgrade) // building the previous release takes minutes
	t.Parallel()
	s := newSite(t, releasedBinaries(t))
	s.apply(1, "hello")
	var addresses []string
	for i := 1; i <= 3; i++ {
		addresses = append(addresses, s.hosts.Address(i)+":8080")
	}
	shoppers := harness.StartCustomers(s.hosts.Dial, addresses)
	for i := 1; i <= 3; i++ {
		s.apply(i%3+1, fmt.Sprint("hello ", i), "-detach", "-var", "bake=3s")
		s.install(i, harness.Built.Bin)
		s.Nodes[i-1].Use(harness.Built.Bin)
		harness.FailOn(t, s.Nodes[i-1].Restart(s.ctx))
		harness.FailOn(t, s.AwaitVoters(s.ctx, 3))
		s.await("the rollout has succeeded", func() string {
			view, err := s.Nodes[i-1].API.Rollout(s.ctx, core.RolloutID("hello", i+1))
			switch {
			case err != nil:
				return err.Error()
			case view.Rollout.Phase.Over() && !view.Rollout.Phase.Good():
				t.Fatalf("rollout %d: %s, %s", i+1, view.Rollout.Phase, view.Rollout.Reason)
			case !view.Rollout.Phase.Done():
				return fmt.Sprintf("%s, waiting for %s", view.Rollout.Phase, view.Progress.Waiting)
			}
			return ""
		})
	}
	shoppers.Leave(t)
	s.judge()
}

// judge checks the invariants in the log, and that no instance was started twice.
func (s *site) judge() {
	s.Helper()
	records, err := judge.Read(s.ctx, s.Nodes[0].API)
	harness.FailOn(s.T, err)
	broken, err := judge.All(records)
	harness.FailOn(s.T, err)
	for _, line := range slices.Compact(broken) {
		s.Error(line)
	}
	for id, n := range s.births.Counts() {
		if n != 1 {
			s.Errorf("I4: %s was made %d times", id, n)
		}
	}
}
