package losses_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/observe/losses"
	"github.com/instarhq/instar/core/state"
)

func TestUnencryptedWays(t *testing.T) {
	const own, far, warning, notice = "10.0.0.1", "10.0.0.9", core.SeverityWarning, core.SeverityNotice
	for name, c := range map[string]struct {
		host, open, carrier string // the instance is on n1
		scope               core.Scope
		isShared, isDirect  bool
		want                core.Severity
	}{
		"relay":            {host: "127.0.0.1", carrier: "n2"},
		"address":          {host: own, open: own, carrier: "n2", want: warning},
		"former address":   {host: own, carrier: "n2", want: warning},
		"one machine":      {host: own, open: own, carrier: "n1"},
		"direct port":      {host: own, carrier: "n2", isDirect: true, want: notice},
		"appliance":        {host: own, open: own, carrier: "n1", scope: core.ScopeCluster, want: notice},
		"remote engine":    {host: far, open: far, carrier: "n1", want: notice},
		"guest at bridge":  {host: far, carrier: "n2", want: notice},
		"guest behind NAT": {host: far, carrier: "n1"},
		"cloud":            {host: far, carrier: "n1", isShared: true, want: notice},
	} {
		s := state.New(coretest.NewStore())
		go func() { _ = s.Run(t.Context()) }() // ends with the test
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			for _, node := range []string{"n1", "n2"} {
				targets := []core.Target{{Kind: core.DriverCompute, Driver: "d", Name: "t", OpenAddress: c.open}}
				if node == c.carrier {
					targets = append(targets, core.Target{Kind: core.DriverTraffic, Driver: "lb", Scope: c.scope})
				}
				state.Nodes.Put(tx, node, core.Node{Format: 1, Name: node, Targets: targets, Subnets: []string{own + "/24"}})
			}
			if c.isShared {
				state.Leases.Put(tx, "compute/d/t", core.Lease{Format: 1, Kind: "compute", Driver: "d", Target: "t"})
			}

			spec := core.Spec{Ports: []core.Port{{Name: "http", Direct: c.isDirect}}}
			state.Revisions.Put(tx, core.RevisionID("web", 1), core.Revision{Format: 1, Service: "web", Spec: spec})
			state.Instances.Put(tx, "i", core.Instance{
				Format: 1, ID: "i", Service: "web", Revision: 1, Node: "n1", Driver: "d", Target: "t",
			})
			state.Routes.Put(tx, "web", core.Route{
				Format: 1, Service: "web", Spec: core.RouteSpec{Driver: "lb", Port: "http"},
				Pools: []core.Pool{{Endpoints: []core.Endpoint{{Instance: "i", Address: c.host + ":80"}}}},
			})
			return nil
		})

		var got core.Risk
		for _, r := range losses.Check(&losses.Facts{View: s.View(), Status: &core.ClusterStatus{}}) {
			if strings.Contains(r.Message, "does not encrypt") {
				got = r
			}
		}
		if err != nil || got.Severity != c.want {
			t.Errorf("%s: %+v, %v; want %q", name, got, err, c.want)
		}
	}
}
