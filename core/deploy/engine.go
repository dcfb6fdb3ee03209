// Package deploy is the engine: every change of services goes through its stages (change.go). It also has the commands
// for services, rollouts, environments and secrets. See DESIGN.md.
package deploy

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Resolver pins artifacts: it gets the digest from the service's compute driver.
type Resolver interface {
	Resolve(ctx context.Context, compute core.Compute, artifact core.Artifact) (core.Artifact, error)
}

// Config configures an Engine. State and Resolver are required.
type Config struct {
	State      *state.State
	Node       string // this node; a patch updates the leader's machine last
	DataDir    string // routes must not use files in it
	Resolver   Resolver
	Signatures SignatureFinder  // nil: no signatures are searched
	History    History          // for checkpoints; nil: they are CodeUnsupported
	Secrets    Sealer           // encrypts the values of secrets; nil: they are CodeUnsupported
	Now        func() time.Time // nil: time.Now
}

// Engine executes commands on the leader. It is safe for concurrent use.
type Engine struct {
	state      *state.State
	node       string
	dataDir    string
	schemas    spec.Schemas
	resolver   Resolver
	signatures SignatureFinder
	history    History
	sealer     Sealer
	now        func() time.Time
	rules      []rule // of admission
	evaluator  compliance.Evaluator
	claiming   sync.Mutex // held while the status of a source changes, so that two sources cannot claim one service
}

// New makes an Engine.
func New(config Config) *Engine {
	e := &Engine{
		state: config.State, node: config.Node, dataDir: config.DataDir, schemas: published{config.State},
		resolver: config.Resolver, signatures: config.Signatures, history: config.History, sealer: config.Secrets,
		now: config.Now, rules: rules,
	}
	if e.now == nil {
		e.now = time.Now
	}
	return e
}

// Schemas returns the schemas with which sets are checked.
func (e *Engine) Schemas() spec.Schemas { return e.schemas }

// ErrNoService is the error for a service that does not exist.
func ErrNoService(name string) error {
	return core.Errorf(core.CodeNotFound, "no service named %q", name).
		WithObject(core.KindService, name).WithHint("`instar service list` lists the services")
}

// published reads driver descriptions from the store.
type published struct{ state *state.State }

// Driver implements spec.Schemas.
func (p published) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	return state.DriverOf(p.state.View(), kind, name)
}

// Drivers implements spec.Lister.
func (p published) Drivers(kind core.DriverKind) []string {
	seen := map[string]struct{}{}
	for _, d := range state.Drivers.All(p.state.View()) {
		if d.Kind == kind {
			seen[d.Name] = struct{}{}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// History reads earlier versions and records from the local replica.
type History interface {
	core.Reader
	core.Feed
	Record(ctx context.Context, seq uint64) (core.Record, error)
}
