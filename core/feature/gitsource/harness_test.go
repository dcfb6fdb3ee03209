package gitsource_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

var admin = core.Meta{Principal: "local:root", Verb: "test"}

// cluster is a store with the real operations and the loop. No rollout makes progress unless the test ends it.
type cluster struct {
	deploytest.Drivers

	t       *testing.T
	git     *gittest.Server
	store   *coretest.Store
	state   *state.State
	ops     *deploy.Engine
	sources *gitsource.Feature
	stop    func()
	resolve atomic.Pointer[func() error] // called when an artifact is pinned
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	t.Parallel()
	return clusterFor(t, gittest.New(t), "eu")
}

func clusterFor(t *testing.T, remote *gittest.Server, name string) *cluster {
	t.Helper()
	c := &cluster{t: t, git: remote, store: coretest.NewStore()}
	c.state = state.New(c.store)
	var group sync.WaitGroup
	group.Go(func() { _ = c.state.Run(t.Context()) })
	c.must(c.state.Ready(t.Context()))
	dir := t.TempDir()
	secretService, err := secrets.New(secrets.Config{
		Node: "n1", DataDir: dir, State: c.state, Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	c.must(err)
	log, err := os.Create(filepath.Join(dir, "log"))
	c.must(err)
	config := deploytest.Config(c.state)
	config.DataDir, config.Secrets, config.Drivers = dir, secretService, c
	c.ops = deploy.New(config)
	c.sources = gitsource.New(gitsource.Config{
		State: c.state, Engine: c.ops, Secrets: secretService, Cluster: func() string { return name },
		Now: time.Now, Logger: hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Trace}),
	})
	c.put(func(tx *state.Tx) {
		for kind, name := range map[core.DriverKind]string{core.DriverCompute: "process", core.DriverTraffic: "proxy"} {
			state.Drivers.Put(tx, core.DriverID("n1", kind, name), core.Driver{
				Format: core.Format, Node: "n1", Kind: kind, Name: name, Version: "1.0.0",
			})
		}
	})
	c.setSecret("token", "\uFEFF"+gittest.Token+"\r\n")
	c.setSecret("hook", "hook")
	c.lead()
	t.Cleanup(func() {
		c.stop()
		group.Wait()
		c.must(log.Close())
		logged, err := os.ReadFile(log.Name())
		c.must(err)
		for _, record := range c.records() {
			logged = append(logged, record.Raw...)
		}
		if strings.Contains(string(logged), gittest.Token) {
			t.Error("the token is in a log")
		}
	})
	return c
}

// lead runs the loop until stop is called.
func (c *cluster) lead() {
	ctx, cancel := context.WithCancel(c.t.Context())
	var group sync.WaitGroup
	group.Go(func() { looptest.Run(ctx, c.t, c.state, c.sources.Loops()...) })
	c.stop = func() { cancel(); group.Wait() }
}

func (c *cluster) Resolve(_ context.Context, _ core.Compute, a core.Artifact) (_ core.Artifact, err error) {
	if hook := c.resolve.Load(); hook != nil {
		if err := (*hook)(); err != nil {
			return a, err
		}
	}
	a.Digest, err = core.DigestJSON(a.Source)
	return a, err
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) written(_ core.Receipt, err error) { c.t.Helper(); c.must(err) }

func (c *cluster) put(write func(*state.Tx)) {
	c.t.Helper()
	c.written(c.state.Update(c.t.Context(), admin, func(tx *state.Tx) error { write(tx); return nil }))
}

func (c *cluster) records() (all []core.Record) {
	for seq := range c.store.Seq() {
		record, err := c.store.Record(context.Background(), seq+1)
		c.must(err)
		all = append(all, record)
	}
	return all
}

func (c *cluster) setSecret(name, value string) {
	c.t.Helper()
	_, err := c.ops.SetSecret(c.t.Context(), admin, name, core.NewSecretValue{Value: []byte(value)})
	c.must(err)
}

// follow declares a source for the cluster's server. Without an interval, it depends on webhooks.
func (c *cluster) follow(name string, s core.SourceSpec) {
	c.t.Helper()
	s.URL, s.CA, s.Credentials = c.git.URL, c.git.CA, "token"
	if s.Interval == 0 {
		s.WebhookSecret, s.Interval = "hook", core.Duration(24*time.Hour)
	}
	c.written(c.sources.PutSource(c.t.Context(), admin, core.DeclaredSource{Name: name, Spec: s}))
}

func (c *cluster) view(name string) core.SourceView {
	v := c.state.View()
	source, _ := state.Sources.Get(v, name)
	return state.SourceView(v, source)
}

// await sends webhooks for the source prod until a condition holds.
func (c *cluster) await(what string, condition func() bool) {
	c.t.Helper()
	waittest.For(c.t, what, func() error {
		if condition() {
			return nil
		}
		_ = c.sources.Notify(c.t.Context(), "prod", forge.Webhook{Token: "hook"})
		v := c.view("prod")
		return fmt.Errorf("the source is %s: %s %v %v", v.State, v.Message, v.Status.Reporting, v.Status.Planning)
	})
}

func (c *cluster) awaitApplied(commit string) {
	c.t.Helper()
	c.await("the commit is applied", func() bool {
		v := c.view("prod")
		a := v.Status.Applied
		return a != nil && a.Commit.ID == commit && a.Generation == v.Source.Generation && v.Status.Refused == nil &&
			v.Status.Failing == nil
	})
}

func (c *cluster) awaitRefused(commit, why string) {
	c.t.Helper()
	c.await("the commit is refused: "+why, func() bool {
		r := c.view("prod").Status.Refused
		return r != nil && r.Commit.ID == commit
	})
	if message := c.view("prod").Message; !strings.Contains(message, why) {
		c.t.Errorf("%s; want %q", message, why)
	}
}

// wantQuiet fails if the next polls write a record.
func (c *cluster) wantQuiet() {
	c.t.Helper()
	seq, requests := c.store.Seq(), c.git.Requests.Load()
	c.await("more polls", func() bool { return c.git.Requests.Load() >= requests+3 })
	if all := c.records(); uint64(len(all)) != seq {
		c.t.Errorf("polls have written %+v", all[seq].Txn.Meta)
	}
}

// desired returns the services with the artifacts of their desired revisions: "api=1 web=2".
func (c *cluster) desired() string {
	var all []string
	v := c.state.View()
	for name, svc := range state.Services.All(v) {
		if revision, _ := state.Revisions.Get(v, core.RevisionID(name, svc.Revision)); !svc.Deleting {
			all = append(all, name+"="+revision.Spec.Artifact.Source)
		}
	}
	return strings.Join(all, " ")
}

func (c *cluster) wantDesired(want string) {
	c.t.Helper()
	if got := c.desired(); got != want {
		c.t.Errorf("the services are %q, want %q", got, want)
	}
}

func (c *cluster) endRollout(id string, phase core.RolloutPhase) {
	c.put(func(tx *state.Tx) {
		r, _ := state.Rollouts.Get(tx, id)
		r.Phase = phase
		state.Rollouts.Put(tx, id, r)
	})
}

func service(name, artifact string, more ...string) string {
	return fmt.Sprintf("service %q {\n artifact { source = %q }\n compute \"process\" {}\n%s\n}\n",
		name, artifact, strings.Join(more, "\n"))
}

func web(artifact string, more ...string) gittest.Files {
	return gittest.Files{"web.hcl": service("web", artifact, more...)}
}
