// Package features is the one list of what the engine and the features add to a daemon. The daemon and the tests of
// several features together both use it.
package features

import (
	"slices"

	"github.com/instarhq/instar/core/cluster/members"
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
	"github.com/instarhq/instar/core/state/loop"
)

// Config has what the loops need besides the state, a clock and a logger, which their runner gives them.
type Config struct {
	Liveness     nodes.Liveness
	Members      *members.Config // nil: a single node without a cluster
	Analyses     analyses.Config
	Scaling      *scaling.Feature
	AuditLog     *auditlog.Feature
	Patching     patching.Feature
	Policies     policies.Feature
	Certificates acme.Feature
	Sources      *gitsource.Feature
	Backup       backup.Feature
	Volumes      *volumes.Feature
}

// Loops returns all loops of the leader. core/state/DESIGN.md has a table of them.
func Loops(c *Config) []loop.Loop {
	all := slices.Concat(
		services.Loops(planning.MaxBytes),
		[]loop.Loop{environments.Loop(), analyses.Loop(c.Analyses), tasks.Loop(), nodes.Loop(c.Liveness)},
		c.Certificates.Loops(),
		c.AuditLog.Loops(),
		c.Backup.Loops(),
		c.Sources.Loops(),
		c.Patching.Loops(),
		c.Policies.Loops(),
		c.Scaling.Loops(),
		c.Volumes.Loops(),
	)
	if c.Members != nil {
		all = append(all, members.Loop(*c.Members))
	}
	return all
}
