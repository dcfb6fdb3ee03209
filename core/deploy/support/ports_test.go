package support

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

func TestRefusalsOfDirectPorts(t *testing.T) {
	for want, edit := range map[string]func(*Service, *core.Node){
		"<nil>":            func(*Service, *core.Node) {},
		"node n1: no root": func(_ *Service, n *core.Node) { n.Direct.Lack = "no root" },
		"driver vendor":    func(s *Service, _ *core.Node) { s.Spec.Compute.Driver = "vendor" },
		"listens, too":     func(s *Service, _ *core.Node) { s.Spec.Routes = []core.RouteSpec{{Listen: ":5432"}} },
		"has prefer":       func(s *Service, _ *core.Node) { s.Spec.Routes = []core.RouteSpec{{Prefer: core.PreferNode}} },
		"scales by requests": func(s *Service, _ *core.Node) {
			s.Scale = &core.ScaleSpec{Targets: []core.ScaleTarget{{}}}
			s.Scale.Targets[0].Measure = core.MeasureRequests
		},
	} {
		node := core.Node{Format: core.Format, Name: "n1"}
		s := &Service{Name: "db", IsNew: true, Spec: &core.Spec{
			Single: true, Compute: core.Compute{Driver: "own"}, Ports: []core.Port{{Name: "sql", Number: 5432, Direct: true}},
		}}
		edit(s, &node)

		st := state.New(coretest.NewStore())
		go func() { _ = st.Run(t.Context()) }()
		_, err := st.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.put"}, func(tx *state.Tx) error {
			state.Nodes.Put(tx, node.Name, node)
			state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "own"), core.Driver{
				Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "own",
				Capabilities: []string{string(sdk.CapDirect)},
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		if got := fmt.Sprint(s.Check(st.View())); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
