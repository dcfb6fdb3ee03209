package admission

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

func TestProjectsInThePlan(t *testing.T) {
	open, store := core.Target{OpenAddress: "192.0.2.1"}, map[string]string{"store": "store"}
	for name, tc := range map[string]struct {
		project, config, scope, want string
		names                        map[string]string
		target                       core.Target
		hasTwoNodes, lacksCapability bool
	}{
		"loopback":      {},
		"address":       {target: open, want: "port sql is open to other machines at 192.0.2.1"},
		"closed":        {project: "new", target: open},
		"outsider":      {names: store, want: "every container without one on its nodes can call store"},
		"own project":   {project: "new", scope: "db"},
		"I12":           {project: "shop", scope: "db", want: "cannot join"},
		"joins":         {project: "shop", want: "store can reach all its ports"},
		"driver":        {project: "new", lacksCapability: true, want: "cannot be in a project"},
		"network host":  {project: "new", config: `{"networks":["host"]}`, want: "other machines may reach"},
		"no bridges":    {project: "new", target: core.Target{Unsupported: core.Unsupported{Projects: "why"}}, want: "why"},
		"other project": {project: "new", names: store, want: "cannot call store"},
		"two nodes":     {project: "shop", names: store, hasTwoNodes: true, want: "and store has none"},
		"hostname":      {project: "shop", names: store, config: `{"hostname":"Store"}`, want: "remove hostname"},
	} {
		s := proposeSpec("db", withVolumes())
		s.Spec.Project, s.Spec.Names, s.Spec.Ports = tc.project, tc.names, []core.Port{{Name: "sql"}}
		s.Spec.Compute = core.Compute{Driver: "box", Config: []byte(tc.config)}
		if tc.names != nil {
			s.Spec.Calls = []core.Call{{Service: "store"}}
		}
		p := Proposal{Kind: KindApply, Services: []Proposed{s}}
		p.Requester.caller = identity.Caller{Role: core.AccessAdmin}
		if tc.scope != "" {
			p.Requester.caller = identity.Caller{Role: core.AccessDeployer, Services: []string{tc.scope}}
		}

		shoptest.Served(t).Write(t, func(tx *state.Tx) {
			driver := core.Driver{Format: 1, Node: "n1", Kind: core.DriverCompute, Name: "box"}
			if !tc.lacksCapability {
				driver.Capabilities = []string{string(sdk.CapProjects)}
			}
			state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "box"), driver)
			tc.target.Kind, tc.target.Driver, tc.target.Name, tc.target.Healthy = core.DriverCompute, "box", "local", true
			state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Targets: []core.Target{tc.target}})
			if tc.hasTwoNodes {
				state.Nodes.Put(tx, "n2", core.Node{Format: 1, Name: "n2", Targets: []core.Target{tc.target}})
			}
			state.Services.Put(tx, "store", core.Service{Format: 1, Name: "store", Revision: 1, Active: 1})
			state.Revisions.Put(tx, "store/1", core.Revision{
				Format: 1, Service: "store", Number: 1, Spec: core.Spec{Project: "shop"},
			})

			err := checkProjects(tx, &p)
			got := strings.TrimPrefix(fmt.Sprint(err), "<nil>") + strings.Join(p.warnings["db"], "\n")
			if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		})
	}
}
