package comeback_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/backup/comeback"
	"github.com/instarhq/instar/core/state"
)

// site has the objects of one service that serves at its route.
type site struct {
	repository core.BackupRepository
	node       core.Node
	service    core.Service
	spec       core.Spec
	instance   core.InstanceStatus
	carrier    core.RouteStatus
	lease      core.Lease
}

func newSite() *site {
	return &site{
		repository: core.BackupRepository{Format: 1},
		node: core.Node{Format: 1, Name: "n2", Targets: []core.Target{
			{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true, Capacity: core.Resources{CPU: 1000}},
			{Kind: core.DriverTraffic, Driver: "proxy", Name: "local", Healthy: true},
		}},
		service: core.Service{Format: 1, Name: "web", Count: 1, Active: 1, Revision: 1},
		spec: core.Spec{
			Compute: core.Compute{Driver: "process"}, Routes: []core.RouteSpec{{Name: "web", Driver: "proxy"}},
		},
		instance: core.InstanceStatus{Format: 1, ID: "web-1", Service: "web", Node: "n2", Phase: core.InstanceRunning},
		carrier:  core.RouteStatus{Format: 1, Route: "web", Node: "n2", Generation: 2},
		lease:    core.Lease{Format: 1, Kind: "traffic", Driver: "proxy", Target: "outside"},
	}
}

func (s *site) write(tx *state.Tx) error {
	state.BackupRepositories.Put(tx, core.BackupRepositoryObject, s.repository)
	state.Nodes.Put(tx, "n2", s.node)
	state.Leases.Put(tx, "traffic/proxy/outside", s.lease)
	state.Services.Put(tx, "web", s.service)
	state.Revisions.Put(tx, "web/1", core.Revision{Format: 1, Service: "web", Number: 1, Spec: s.spec})
	state.Instances.Put(tx, "web-1", core.Instance{
		Format: 1, ID: "web-1", Service: "web", Revision: 1, Node: "n2", Desired: core.DesiredRun,
	})
	state.InstanceStatuses.Put(tx, "web-1", s.instance)
	state.Routes.Put(tx, "web", core.Route{
		Format: 1, Name: "web", Service: "web", Generation: 2,
		Pools: []core.Pool{{Weight: 1, Endpoints: []core.Endpoint{{}}}},
	})
	state.RouteStatuses.Put(tx, core.RouteStatusID("web", "n2", "local"), s.carrier)
	return nil
}

func (s *site) verdict(t *testing.T, now time.Time) string {
	st := state.New(coretest.NewStore())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(t.Context()) })
	t.Cleanup(group.Wait)
	if err := st.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, s.write); err != nil {
		t.Fatal(err)
	}

	judge := comeback.Judge{View: st.View(), Node: "n2", Now: now}
	judge.CheckSources = func(string, []core.VolumeSpec) error { return nil }
	switch all := judge.Services(); {
	case len(all) == 0:
		return "excused"
	case all[0].Stuck:
		return "stuck: " + all[0].Problem
	case all[0].Problem != "":
		return "waits: " + all[0].Problem
	}
	return "serves"
}

func TestVerdicts(t *testing.T) {
	now, missing := time.Now(), t.TempDir()+"/missing"
	later := now.Add(time.Minute)
	const healthy, down = true, false
	for _, c := range []struct {
		isHealthy bool
		edit      func(*site)
		want      string
	}{
		{healthy, func(*site) {}, "serves"},
		{healthy, func(s *site) { s.instance.HealthySince = now }, "waits"},
		{healthy, func(s *site) { s.carrier.Generation = 1 }, "waits: route web is not in effect"},
		{healthy, func(s *site) { s.carrier.Failure = "in use" }, "stuck: route web fails: in use"},
		{healthy, func(s *site) { s.lease.Paused = true }, "stuck: target traffic/proxy/outside is paused"},
		{down, func(*site) {}, "waits: 0 of 1"},
		{down, func(s *site) { s.service.Count = 0 }, "excused"},
		{down, func(s *site) { s.repository.RestoredDown = []string{"web"} }, "excused"},
		{down, func(s *site) { s.service.Count, s.spec.EveryNode = 0, true }, "stuck: no node"},
		{down, func(s *site) { s.service.Backoff = &core.Backoff{Failures: 1, Until: later} }, "waits: it does not start"},
		{down, func(s *site) { s.service.Backoff = &core.Backoff{Failures: 3, Until: later} }, "stuck: it does not start"},
		{down, func(s *site) { s.service.Backoff = &core.Backoff{Failures: 3} }, "waits: 0 of 1"},
		{down, func(s *site) { s.node.Targets[0].Healthy = false }, "stuck: target process/local of node n2 is not healthy"},
		{down, func(s *site) { s.spec.Routes[0].Target = "edge" }, "stuck: the configuration of node n2 has no block"},
		{down, func(s *site) { s.spec.Resources.CPU = 2000 }, "stuck: wanted 1, room for 0: n2/local: cpu"},
		{down, func(s *site) { s.spec.Routes[0].TLS = &core.TLS{Key: missing} }, "stuck: node n2 has no " + missing},
		{down, func(s *site) { s.spec.Volumes = []core.VolumeSpec{{Source: missing}} }, "stuck: node n2 has no " + missing},
	} {
		s := newSite()
		s.instance.Healthy = c.isHealthy
		c.edit(s)
		if got := s.verdict(t, now); !strings.HasPrefix(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
