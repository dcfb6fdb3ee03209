// Package deploy is the engine: every change of services goes through its stages (change.go). It also has the commands
// for services, rollouts, environments and secrets. See DESIGN.md.
package deploy

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/copies"
	"github.com/instarhq/instar/core/deploy/rebalance"
	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Drivers asks the compute drivers of any node.
type Drivers interface {
	// Resolve pins an artifact: it returns it with its digest.
	Resolve(ctx context.Context, compute core.Compute, artifact core.Artifact) (core.Artifact, error)
	// Signatures finds the signatures of a pinned artifact at its source. CodeUnsupported: the driver cannot.
	Signatures(ctx context.Context, compute core.Compute, artifact core.Artifact) ([]core.Signature, error)
	// CheckWorkload asks a node and its driver about a declaration. CodeInvalid is a refusal.
	CheckWorkload(ctx context.Context, node, service string, spec *core.Spec) error
}

// Config configures an Engine. All fields are required.
type Config struct {
	State   *state.State
	DataDir string // routes must not use files in it
	Drivers Drivers
	Uploads Uploads    // nil: uploads are refused
	Data    DataFinder // nil: no node is asked about sources and originals
	Secrets secrets.Sealer
	Now     func() time.Time
	// CheckAddress is needed only on members of a cluster.
	CheckAddress AddressChecker
}

// Engine executes commands on the leader. It is safe for concurrent use.
type Engine struct {
	// These make their changes through the engine.
	*secrets.Manager
	*copies.Maker
	*rebalance.Balancer

	state   *state.State
	gate    *admission.Gate
	admit   func(state.Reader, *admission.Proposal) error // that of the gate; a test replaces it
	drivers Drivers
	uploads Uploads
	data    DataFinder
	now     func() time.Time
	schemas spec.Schemas

	checkAddress AddressChecker
}

// New makes an Engine.
func New(config Config) *Engine {
	e := &Engine{
		state: config.State, drivers: config.Drivers, now: config.Now, uploads: config.Uploads, data: config.Data,
		schemas: published{config.State}, checkAddress: config.CheckAddress,
		gate: admission.NewGate(config.State, config.DataDir, config.Now),
	}
	e.admit = e.gate.Admit
	e.Manager = secrets.NewManager(config.State, e, config.Secrets, config.Now)
	e.Maker = copies.NewMaker(config.State, e, config.Now)
	e.Balancer = rebalance.NewBalancer(config.State, e)
	return e
}

// Authorize refuses a declared set that the caller in ctx may not apply (I12).
func (e *Engine) Authorize(ctx context.Context, set core.Set) error {
	return e.gate.Authorize(ctx, set)
}

// AdmitRepeat checks whether policies allow to roll out a service again unchanged.
func (e *Engine) AdmitRepeat(ctx context.Context, r state.Reader, meta core.Meta, service string) error {
	return e.gate.AdmitRepeat(ctx, r, meta, service)
}

// Schemas returns the schemas with which sets are checked.
func (e *Engine) Schemas() spec.Schemas { return e.schemas }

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
