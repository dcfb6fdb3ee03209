// Package features runs the loops of the leader. loops has the list.
//
// The loops do not call each other. Each one reads the state, writes its decisions, and reads there what the others
// have written. Everything that a loop keeps in memory can be lost with the leadership.
package features

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/cluster/members"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/deploy/environments"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/deploy/services"
	"github.com/instarhq/instar/core/deploy/tasks"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/backup"
	"github.com/instarhq/instar/core/feature/backup/recovery"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/patching/matching"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/feature/volumes"
	"github.com/instarhq/instar/core/state"
)

// loop runs from the beginning of a leadership to its end.
type loop struct {
	name string
	run  func(context.Context) error
}

func (c *Config) loops() []loop {
	return []loop{
		{"services", c.services},         // rollouts, instances and routes
		{"environments", c.environments}, // rollouts of several services that switch together
		{"nodes", c.nodes},               // which nodes answer, and which holds the lease of a shared target
		{"members", c.members},           // Raft's configuration, certificates and the CA
		{"snapshots", c.snapshots},       // scheduled snapshots
		{"recovery", c.recovery},         // the recovery after a restore
		{"scaling", c.scaling},           // automatic scaling
		{"analyses", c.analyse},          // compares the revisions of rollouts
		{"policies", c.policies},         // violations of policies by running services
		{"tasks", c.tasks},               // commands that run once, for rollouts, users and schedules
		{"volumes", c.volumes},           // snapshots and restores of volumes
		{"streams", c.streams},           // the audit log for other systems
		{"patching", c.patching},         // replaces old and vulnerable artifacts and instances
		{"certificates", c.certify},      // certificates of routes
		{"advisories", c.advise},         // which artifacts have known vulnerabilities
		{"sources", c.sources},           // applies the branches of Git repositories
	}
}

// Elector runs fn whenever this node is the leader. The context ends with the leadership.
type Elector interface {
	Lead(ctx context.Context, fn func(ctx context.Context) error) error
}

// Config configures the loops.
type Config struct {
	Elector Elector
	State   *state.State
	// Current returns nil when State's view has everything that was committed before the call.
	Current      func(ctx context.Context) error
	Liveness     nodes.Liveness
	Members      *members.Config       // nil: a single node without a cluster
	Scaling      *scaling.Config       // nil: no automatic scaling
	Analyses     *analyses.Config      // nil: no analyses of rollouts
	Streams      *auditlog.Config      // nil: no streams
	Patches      patching.Verbs        // nil: no patching
	Advisories   matching.Library      // nil: no advisories
	Certificates *acme.Config          // nil: no certificates for routes
	Sources      *gitsource.Controller // nil: no Git sources
	Repository   *snapshot.Repository
	Volumes      backup.VolumeSaver // nil: schedules do not take new snapshots of volumes
	Cluster      string             // its name, for snapshots
	Now          func() time.Time
	Logger       hclog.Logger
}

// Run runs all loops whenever this node is the leader, until ctx ends or one of them fails.
func Run(ctx context.Context, c Config) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for _, l := range c.loops() {
		group.Go(func() {
			err := c.Elector.Lead(ctx, func(ctx context.Context) error {
				if err := c.Current(ctx); err != nil {
					return err
				}
				return l.run(ctx)
			})
			cancel(fmt.Errorf("%s: %w", l.name, err))
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

func (c *Config) services(ctx context.Context) error {
	return services.New(services.Config{State: c.State, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) environments(ctx context.Context) error {
	return environments.New(environments.Config{State: c.State, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) nodes(ctx context.Context) error {
	return nodes.New(nodes.Config{State: c.State, Liveness: c.Liveness, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) members(ctx context.Context) error {
	if c.Members == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return members.New(*c.Members).Run(ctx)
}

func (c *Config) snapshots(ctx context.Context) error {
	return backup.New(c.Repository, c.State, c.Cluster, c.Logger).SaveVolumesWith(c.Volumes).Run(ctx)
}

func (c *Config) recovery(ctx context.Context) error {
	return recovery.New(recovery.Config{State: c.State, Logger: c.Logger}).Run(ctx)
}

func (c *Config) scaling(ctx context.Context) error {
	if c.Scaling == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return scaling.New(*c.Scaling).Run(ctx)
}

func (c *Config) analyse(ctx context.Context) error {
	if c.Analyses == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return analyses.New(*c.Analyses).Run(ctx)
}

func (c *Config) policies(ctx context.Context) error {
	return policies.New(policies.Config{State: c.State, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) patching(ctx context.Context) error {
	if c.Patches == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return patching.New(patching.Config{State: c.State, Verbs: c.Patches, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) tasks(ctx context.Context) error {
	return tasks.New(tasks.Config{State: c.State, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) volumes(ctx context.Context) error {
	return volumes.New(volumes.Config{State: c.State, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) streams(ctx context.Context) error {
	if c.Streams == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return auditlog.New(*c.Streams).Run(ctx)
}

func (c *Config) sources(ctx context.Context) error {
	if c.Sources == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return c.Sources.Run(ctx)
}

func (c *Config) advise(ctx context.Context) error {
	if c.Advisories == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return matching.New(matching.Config{State: c.State, Library: c.Advisories, Now: c.Now, Logger: c.Logger}).Run(ctx)
}

func (c *Config) certify(ctx context.Context) error {
	if c.Certificates == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return acme.New(*c.Certificates).Run(ctx)
}
