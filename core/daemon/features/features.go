// Package features is the one list of features, and joins their loops and routes with those of the engine. Its tests
// try several features together, without a daemon.
package features

//go:generate go test -run TestTablesAreCurrent . -update

import (
	"github.com/instarhq/instar/core/cluster/members"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/deploy/environments"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/services"
	"github.com/instarhq/instar/core/deploy/tasks"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/backup"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/feature/volumes"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state/loop"
)

// Set has the features of a node.
type Set struct {
	ACME      acme.Feature
	AuditLog  *auditlog.Feature
	Backup    backup.Feature
	GitSource *gitsource.Feature
	Patching  patching.Feature
	Policies  policies.Feature
	Scaling   scaling.Feature
	Volumes   *volumes.Feature
}

// feature is what a folder of core/feature adds to a daemon.
type feature interface {
	Loops() []loop.Loop
	Routes() []route.Route
}

func (s *Set) list() []feature {
	return []feature{&s.ACME, s.AuditLog, &s.Backup, s.GitSource, &s.Patching, &s.Policies, &s.Scaling, s.Volumes}
}

// Leader has what the loops need besides the state, a clock and a logger, which their runner gives them.
type Leader struct {
	Engine   *deploy.Engine
	Liveness nodes.Liveness
	Kernels  nodes.KernelTest // nil: a single node without a cluster
	Members  *members.Config  // nil: a single node without a cluster
	Analyses analyses.Config
	Problems *problems.Finder
	Features Set
}

// Loops returns all loops of the leader. core/state/DESIGN.md has a table of them.
func Loops(l Leader) []loop.Loop {
	all := append(services.Loops(planning.MaxBytes),
		environments.Loop(l.Engine), analyses.Loop(l.Analyses), tasks.Loop(), nodes.Loop(l.Liveness, l.Kernels))
	for _, f := range l.Features.list() {
		all = append(all, f.Loops()...)
	}
	all = append(all, problems.Loop(l.Problems))
	if l.Members != nil {
		all = append(all, members.Loop(*l.Members), members.WitnessLoop(*l.Members), members.MachinesLoop(*l.Members))
	}
	return all
}
