package ensembles_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/services"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
	"github.com/instarhq/instar/sdk"
)

const (
	tick        = 500 * time.Millisecond
	catchUpTime = 2 * time.Second
	noticeTime  = 6 * time.Second // until the leader knows that a node is cut off
)

var (
	members = []string{"db-1", "db-2", "db-3"}
	nodes   = []string{"n1", "n2", "n3"}
	ann     = core.Meta{Principal: "local:ann", Verb: "test"}
)

// world runs the real engine and its loop in a synctest bubble. Its three nodes and their programs are simulated, and
// it fails the test if a program that is ready must stop while another one is not.
type world struct {
	*testing.T
	state      *state.State
	engine     *deploy.Engine
	stopLeader func()

	programs map[string]*program  // by service
	cut      map[string]time.Time // by node: since when
	primary  string
	stops    []string
	reached  map[string][]string // by version: the services that have run it
}

// program is a member that runs. A version that begins with "bad" is never ready.
type program struct {
	instance, node, version string
	started                 time.Time
	stops, drifted          bool
}

func newWorld(t *testing.T, level int) *world {
	w := &world{
		T: t, state: state.New(coretest.NewStore()), primary: "db-1", stopLeader: func() {},
		programs: map[string]*program{}, cut: map[string]time.Time{}, reached: map[string][]string{},
	}
	go func() { _ = w.state.Run(t.Context()) }() // ends with the test
	w.engine = deploy.New(deploytest.Config(w.state))
	w.update(func(tx *state.Tx) {
		state.Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: core.Format, Level: level})
		for _, n := range nodes {
			state.Members.Put(tx, n, core.Member{Format: core.Format, Name: n, State: core.MemberActive})
			state.Nodes.Put(tx, n, core.Node{Format: core.Format, Name: n, Targets: []core.Target{
				{Kind: core.DriverCompute, Driver: "acme", Name: "local", Scope: core.ScopeNode, Healthy: true},
			}})
			state.Drivers.Put(tx, core.DriverID(n, core.DriverCompute, "acme"), core.Driver{
				Format: core.Format, Node: n, Kind: core.DriverCompute, Name: "acme",
				Capabilities: []string{string(sdk.CapVolumes)},
			})
		}
	})
	w.replaceLeader()
	t.Cleanup(func() { w.stopLeader() })
	return w
}

func (w *world) replaceLeader() {
	w.stopLeader()
	ctx, cancel := context.WithCancel(w.Context())
	var group sync.WaitGroup
	group.Go(func() { looptest.Run(ctx, w.T, w.state, services.Loops(planning.MaxBytes)...) })
	w.stopLeader = func() { cancel(); group.Wait() }
}

func (w *world) must(_ any, err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) update(write func(*state.Tx)) {
	synctest.Wait()
	w.must(w.state.Update(w.Context(), ann, func(tx *state.Tx) error { write(tx); return nil }))
	synctest.Wait()
}

func release(version string, size int) (set core.Set) {
	e := &core.EnsembleSpec{Name: "db", Size: size}
	for _, name := range e.Members() {
		set.Services = append(set.Services, core.Declared{Name: name, Count: 1, KeepCount: true, Spec: core.Spec{
			Compute: core.Compute{Driver: "acme"}, Env: map[string]string{"VERSION": version}, Ensemble: e,
			Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}},
			Rollout: core.RolloutSpec{Bake: core.Duration(time.Second), ProgressDeadline: core.Duration(20 * time.Second)},
		}})
	}
	return set
}

func (w *world) apply(version string) {
	w.Helper()
	w.must(w.engine.Apply(w.Context(), ann, release(version, 3), nil))
}

func (w *world) drain(node string, drain *core.Drain) {
	w.update(func(tx *state.Tx) {
		m, _ := state.Members.Get(tx, node)
		m.Drain = drain
		state.Members.Put(tx, node, m)
	})
}

func (w *world) pass(d time.Duration) {
	for range d / tick {
		<-time.After(tick)
		w.update(w.report)
	}
}

// isCut reports whether a node has been cut off for some time.
func (w *world) isCut(node string, least time.Duration) bool {
	since, is := w.cut[node]
	return is && time.Since(since) > least
}

func (w *world) isReady(service string) bool {
	p := w.programs[service]
	if p == nil || p.stops || w.isCut(p.node, 2*tick) { // no gate can know of a cut after the roll call
		return false
	}
	return time.Since(p.started) >= catchUpTime && !strings.HasPrefix(p.version, "bad")
}

func (w *world) report(tx *state.Tx) {
	for _, n := range nodes {
		status := core.NodeStatus{Format: core.Format, Node: n, State: core.NodeReady}
		if w.isCut(n, noticeTime) {
			status.State = core.NodeDown
		}
		if stored, _ := state.NodeStatuses.Get(tx, n); stored.State != status.State {
			state.NodeStatuses.Put(tx, n, status)
		}
	}

	for id, inst := range maps.Collect(state.Instances.All(tx)) {
		w.judge(&inst)
		if w.isCut(inst.Node, 0) {
			continue
		}
		stored, _ := state.InstanceStatuses.Get(tx, id)
		if status := w.observe(tx, &inst, stored); !reflect.DeepEqual(status, stored) {
			state.InstanceStatuses.Put(tx, id, status)
		}
	}
}

// judge checks the order to stop an instance, when it first appears.
func (w *world) judge(inst *core.Instance) {
	p := w.programs[inst.Service]
	if p == nil || p.instance != inst.ID || p.stops || inst.Desired == core.DesiredRun {
		return
	}

	status, _ := state.InstanceStatuses.Get(w.state.View(), inst.ID)
	for _, other := range members {
		svc, _ := state.Services.Get(w.state.View(), other)
		if status.Ready && other != inst.Service && !w.isReady(other) && svc.Count > 0 {
			w.Errorf("%s stops (%s) while %s is not ready", inst.Service, inst.Reason, other)
		}
		if w.primary == inst.Service && w.isReady(other) {
			w.primary = other
		}
	}
	p.stops, w.stops = true, append(w.stops, inst.Service)
}

func (w *world) observe(r state.Reader, inst *core.Instance, s core.InstanceStatus) core.InstanceStatus {
	s.Format, s.ID, s.Service, s.Node = core.Format, inst.ID, inst.Service, inst.Node
	switch {
	case inst.Desired == core.DesiredDestroy:
		if s.Phase == core.InstanceRunning {
			delete(w.programs, inst.Service)
		}
		s.Phase, s.Healthy = core.InstanceGone, false
	case inst.Waits:
		s.Phase, s.Prepared = core.InstanceCreating, true
	case s.Phase < core.InstanceRunning:
		revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
		w.start(inst, revision.Spec.Env["VERSION"])
		s.Phase, s.Prepared, s.Healthy, s.Verified = core.InstanceRunning, false, true, true
	case s.Phase == core.InstanceFailed:
	case w.programs[inst.Service].version == "crashes":
		delete(w.programs, inst.Service)
		s.Phase, s.Healthy, s.Failure = core.InstanceFailed, false, &core.Failure{Message: "exited with status 1"}
	default:
		s.Ready, s.Primary, s.RollCall = w.isReady(inst.Service), w.primary == inst.Service, inst.RollCall
		if w.programs[inst.Service].drifted && s.Drift == nil {
			s.Drift = &core.Drift{Message: "a file has changed", Since: time.Now()}
		}
	}
	return s
}

func (w *world) start(inst *core.Instance, version string) {
	for service, p := range w.programs {
		if p.node == inst.Node || service == inst.Service {
			w.Errorf("%s starts on %s, while %s runs on %s", inst.ID, inst.Node, p.instance, p.node)
		}
	}

	w.programs[inst.Service] = &program{instance: inst.ID, node: inst.Node, version: version, started: time.Now()}
	if !slices.Contains(w.reached[version], inst.Service) {
		w.reached[version] = append(w.reached[version], inst.Service)
	}
}

// waits returns what the members wait for.
func (w *world) waits() (text string) {
	for _, service := range members {
		if why := planning.Waiting(w.state.View(), service, time.Now()); why != "" || !w.isReady(service) {
			text += fmt.Sprintf("%s: %s\n", service, why)
		}
	}
	return text
}

// settle waits until all members are ready, and nothing is left to do.
func (w *world) settle() {
	w.Helper()
	for range 300 {
		w.pass(time.Second)
		if w.waits() == "" {
			w.pass(time.Second)
			return
		}
	}
	w.Fatalf("the members still wait:\n%s", w.waits())
}
