package links

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// TestAccess follows the links that are open at the address of a compute target.
func TestAccess(t *testing.T) {
	const address = "127.76.0.9"
	st, name, file := state.New(coretest.NewStore()), Target(address), filepath.Join(t.TempDir(), "links.json")
	var running sync.WaitGroup
	running.Go(func() { _ = st.Run(t.Context()) }) // it ends with the test
	t.Cleanup(running.Wait)
	put := func(id, node, driver, called string, phase core.InstancePhase, desired core.Desired) {
		t.Helper()
		_, err := st.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.put"}, func(tx *state.Tx) error {
			state.Revisions.Put(tx, core.RevisionID(id, 1), core.Revision{
				Format: core.Format, Service: id, Number: 1, Spec: core.Spec{Calls: []core.Call{{Service: called}}},
			})
			state.Instances.Put(tx, id, core.Instance{
				Format: core.Format, ID: id, Service: id, Revision: 1, Node: node, Driver: driver, Target: "local",
				Desired: desired,
			})
			state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
				Format: core.Format, ID: id, Service: id, Node: node, Phase: phase,
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	targets := []core.Target{
		{Kind: core.DriverCompute, Driver: "docker", Name: "local", NodeAddress: address},
		{Kind: core.DriverTraffic, Driver: core.LinkDriver, Name: name, Healthy: true},
	}
	var l *Links
	var refusal error
	restart := func() {
		var err error
		l, err = New(Config{
			Node: "n1", File: file, State: st, IsOnDemand: neverOnDemand,
			Open: func(context.Context, string) error { return refusal },
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(when string, routes ...string) {
		t.Helper()
		if err := l.openTarget(t.Context(), address, targets); !errors.Is(err, refusal) {
			t.Fatalf("%s: %v", when, err)
		}
		if got := l.Access(name); !got.BridgeOnly || got.Routes == nil || !slices.Equal(got.Routes, routes) {
			t.Errorf("%s: the access is %#v, want the routes %q", when, got, routes)
		}
		if open := refusal == nil && slices.Contains(routes, "service.api"); l.IsOpen(name, "service.api") != open {
			t.Errorf("%s: instances may start: %t, want %t", when, !open, open)
		}
	}
	restart()
	put("worker", "n1", "process", "db", core.InstanceRunning, core.DesiredRun)
	put("far", "n2", "docker", "queue", core.InstanceRunning, core.DesiredRun)
	want("without a container on this node")
	restart()
	if got := l.Access(name); got.Routes == nil {
		t.Error("after a restart all links are open")
	}
	refusal = errors.New("not now")
	put("web", "n1", "docker", "api", core.InstanceRunning, core.DesiredRun)
	want("before the data plane has confirmed", "service.api")
	refusal, targets[0].NodeAddress = nil, ""
	restart()
	want("after a restart without the engine", "service.api")
	put("web", "n1", "docker", "api", core.InstanceRunning, core.DesiredDestroy)
	want("while the container stops", "service.api")
	put("web", "n1", "docker", "api", core.InstanceFailed, core.DesiredDestroy)
	want("after its end")
	targets[0].Scope = core.ScopeCluster
	want("if the nodes share the target", "service.queue")
}
