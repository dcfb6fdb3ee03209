package daemon

import (
	"context"
	"maps"
	"slices"

	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/platform/identity/token"
)

// startProblems lets this node find problems, and answer the other nodes that do.
func (d *Daemon) startProblems(context.Context) error {
	d.tokenUses = token.OpenUses(d.dir.File("token-uses.json"))
	reporter := hosts.New(hosts.Config{
		Node: d.cfg.Node, State: d.state, Mesh: d.mesh, History: d.measures.History(), Uncopied: d.copies.Failures,
		TokenUses: d.tokenUses.All,
		Dirs: slices.Concat([]string{d.dir.Path(), d.dir.File("volumes")}, d.cfg.Volumes,
			slices.Sorted(maps.Keys(d.cfg.ReservedVolumes))),
		DriverDirs: d.host.StorageDirs, Unmeasured: d.measures.Unmeasured, Stranded: d.watchStranded().Refusals,
		Store: d.store.Damage,
	})
	d.problems = &problems.Finder{
		Node: d.cfg.Node, Leader: d.leader, Heard: d.heard, Now: d.wall.Now, Steady: d.clock.Now,
		LostSecrets: d.secrets.LostNames, CanRebalance: d.engine.CanRebalance, Unread: d.exporter.Risks,
		Hosts: reporter.All, LogTime: d.logTime,
	}
	if d.member != nil {
		d.problems.Members = d.member.cluster.Overview
	}
	return nil
}
