package problems

import (
	"cmp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestOnlySomeDifferencesOfSettingsMatter(t *testing.T) {
	type node struct {
		path, version string
		role          core.Role
		isEdited      bool
	}
	put := func(tx *state.Tx, name string, n node) {
		state.Nodes.Put(tx, name, core.Node{Format: 1, Name: name, Targets: []core.Target{
			{Kind: core.DriverCompute, Driver: "vm", Name: "eu", Scope: core.ScopeCluster},
			{Kind: core.DriverCompute, Driver: "vm", Name: "eu2", Scope: core.ScopeNode},
		}})
		state.Members.Put(tx, name, core.Member{
			Format: 1, Name: name, Role: cmp.Or(n.role, core.RoleVoter), State: core.MemberActive,
		})
		state.Drivers.Put(tx, name+"/compute/vm", core.Driver{
			Format: 1, Node: name, Kind: core.DriverCompute, Name: "vm", Version: cmp.Or(n.version, "1"), SHA256: name,
		})
		state.NodeSettings.Put(tx, name, core.NodeSettings{
			Format: 1, Node: name, Values: map[string]string{n.path: "private"}, Edited: n.isEdited,
		})
	}

	const differ = "warning: the settings of n2 differ from those of n1: "
	for second, want := range map[node]string{
		{path: "node.labels"}:                       "",
		{path: "acme.listen"}:                       "",
		{path: "compute.vm.eu2.region"}:             "",
		{path: "sso.issuer", role: core.RoleWorker}: "",

		{path: "sso.role[1].admin.users"}:                     differ + "sso.role[1].admin.users",
		{path: "derive.docker"}:                               differ + "derive.docker",
		{path: "compute.vm.eu.region", role: core.RoleWorker}: differ + "compute.vm.eu.region",

		{version: "2"}:   "notice: driver compute/vm has several versions: 1 on n1; 2 on n2",
		{isEdited: true}: "notice: the configuration of n2 was edited, and takes effect at the next start of instard",
	} {
		s, _ := newWorld().start(t)
		_, err := s.Update(t.Context(), core.VerbNodeSettings.By("test", ""), func(tx *state.Tx) error {
			put(tx, "n1", node{})
			put(tx, "n2", second)
			return nil
		})

		var got []string
		for _, r := range settingsRisks(s.View()) {
			got = append(got, string(r.Severity)+": "+r.Message)
		}
		if strings.Join(got, "\n") != want || err != nil {
			t.Errorf("%+v: got %q (%v), want %q", second, got, err, want)
		}
	}
}
