package harness

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Cluster is an instard with everything that a test needs.
type Cluster struct {
	*testing.T
	Node   *node.Node
	Dir    string
	Listen string // the address for customers of the shop
	Births *Register
}

// NewCluster runs an instard -dev.
func NewCluster(t *testing.T) *Cluster {
	t.Helper()
	return StartCluster(t, node.Options{}, func(string) {})
}

// StartCluster runs an instard with the given options. prepare can write to its data directory first.
func StartCluster(t *testing.T, options node.Options, prepare func(dataDir string)) *Cluster {
	t.Helper()
	dir, err := node.TempDir()
	FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	c := &Cluster{T: t, Dir: dir, Births: NewRegister(t)}
	c.Listen, err = node.FreeAddress()
	FailOn(t, err)
	options.DataDir = filepath.Join(dir, "d")
	if options.Bin == "" {
		options.Bin = Built.Bin
	}
	prepare(options.DataDir)
	c.Node, err = node.Start(t.Context(), options)
	if c.Node != nil {
		t.Cleanup(c.tearDown)
	}
	FailOn(t, err)
	return c
}

// tearDown stops everything, and reports data races and remaining processes.
func (c *Cluster) tearDown() {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	if err := c.Node.Teardown(ctx); err != nil {
		c.Error(err)
	}
	if alive := c.Births.Alive(); len(alive) > 0 {
		c.Errorf("instances outlived the teardown: %v", alive)
	}
	c.reportRaces()
	node.KeepLogs(c, c.Node)
}

// reportRaces fails the test if an instard or a driver reported a data race.
func (c *Cluster) reportRaces() {
	logs, err := filepath.Glob(c.Node.LogPath())
	FailOn(c.T, err)
	err = filepath.WalkDir(filepath.Join(c.Dir, "d"), func(path string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.HasSuffix(path, ".log") {
			logs = append(logs, path)
		}
		return nil // files that disappear at the same time are not reports of races
	})
	if err != nil {
		c.Error(err)
	}
	for _, path := range logs {
		data, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		if i := bytes.Index(data, []byte("WARNING: DATA RACE")); i >= 0 {
			c.Errorf("%s:\n%.4000s", path, data[i:])
		}
	}
}

// Instar runs the client and returns its exit code and output.
func (c *Cluster) Instar(args ...string) (int, string) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), 2*Patience)
	defer cancel()
	out, err := c.Node.CLI(ctx, args...)
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode(), out
	}
	if err != nil {
		c.Fatalf("instar %v: %v\n%s", args, err, out)
	}
	return 0, out
}

// Must is like Instar, but the command must succeed.
func (c *Cluster) Must(args ...string) string {
	c.Helper()
	code, out := c.Instar(args...)
	if code != 0 {
		c.Fatalf("instar %s: exit code %d\n%s", strings.Join(args, " "), code, out)
	}
	return out
}

// Shop returns the arguments that apply the shop with variables (NAME=VALUE).
func (c *Cluster) Shop(variables ...string) []string {
	args := []string{"apply", "-yes", "testdata/shop.hcl"}
	given := append([]string{"artifact=" + Built.Shop, "births=" + c.Births.URL, "listen=" + c.Listen}, variables...)
	for _, v := range given {
		args = append(args, "-var", v)
	}
	return args
}

// Deploy applies the shop and waits until the rollout has succeeded.
func (c *Cluster) Deploy(variables ...string) {
	c.Helper()
	c.Must(c.Shop(variables...)...)
}

// Refuse applies the shop. The rollout must fail. It returns the output of the client.
func (c *Cluster) Refuse(variables ...string) string {
	c.Helper()
	code, out := c.Instar(c.Shop(variables...)...)
	if code != 1 {
		c.Fatalf("a bad revision: exit code %d, want 1\n%s", code, out)
	}
	return out
}

// Service returns the shop.
func (c *Cluster) Service() core.ServiceView {
	c.Helper()
	view, err := c.Node.API.Service(c.Context(), "shop", 0)
	FailOn(c.T, err)
	return view
}

// Instances returns the instances of all revisions of the shop, by id.
func (c *Cluster) Instances() map[string]core.InstanceView {
	c.Helper()
	page, err := c.Node.API.Instances(c.Context(), client.List{Service: "shop", Limit: 1000})
	FailOn(c.T, err)
	found := map[string]core.InstanceView{}
	for _, v := range page.Items {
		found[v.Instance.ID] = v
	}
	return found
}

// Serving returns the healthy instances of the active revision.
func (c *Cluster) Serving() map[string]core.InstanceView {
	c.Helper()
	active := c.Service().Service.Active
	found := c.Instances()
	for id, v := range found {
		if v.Instance.Revision != active || v.Instance.Desired != core.DesiredRun || v.Status == nil || !v.Status.Healthy {
			delete(found, id)
		}
	}
	return found
}

// Rollout returns the latest rollout of the shop.
func (c *Cluster) Rollout() core.Rollout {
	c.Helper()
	view := c.Service()
	if view.Rollout == nil {
		c.Fatal("the shop has no rollout")
	}
	return view.Rollout.Rollout
}

// Await polls until condition returns true.
func (c *Cluster) Await(what string, condition func() bool) {
	c.Helper()
	waittest.Until(c, what, condition)
}

// Customers sends the usual requests to the shop until the returned run is stopped.
func (c *Cluster) Customers(scale float64) *load.Run {
	c.Helper()
	run, err := load.Start(c.Context(), load.Config{
		Target: c.Listen, RevisionHeader: load.ShopRevisionHeader, Timeout: time.Minute, Streams: load.ShopStreams(scale),
	})
	FailOn(c.T, err)
	c.Cleanup(func() { run.Stop() })
	return run
}

// Records reads the whole audit log.
func (c *Cluster) Records() []core.Record {
	c.Helper()
	records, err := judge.Read(c.Context(), c.Node.API)
	FailOn(c.T, err)
	return records
}

// Satisfied fails the test if a request failed (I8). It uses the log to decide.
func (c *Cluster) Satisfied(result *load.Result) {
	c.Helper()
	served, err := judge.Serving(c.Records(), "shop")
	FailOn(c.T, err)
	for _, line := range result.Failures(10) {
		c.Errorf("I8: failed: %s", line)
	}
	for i, line := range result.WrongRevision(served) {
		if i < 10 {
			c.Errorf("I8: wrong revision: %s", line)
		}
	}
	if result.Lost != 0 {
		c.Errorf("I8: %d of %d WebSocket sessions were lost", result.Lost, result.Sessions)
	}
	c.Logf("%d requests, %d failed; %d WebSocket sessions, %d lost; %d switches", len(result.Records), result.Failed(),
		result.Sessions, result.Lost, len(served)-1)
}

// Hold fails the test if check finds a violated invariant in the log.
func (c *Cluster) Hold(check func([]core.Record) ([]string, error)) {
	c.Helper()
	broken, err := check(c.Records())
	FailOn(c.T, err)
	for i, line := range broken {
		if i < 10 {
			c.Error(line)
		}
	}
}
