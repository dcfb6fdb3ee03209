// Package deploy is the engine: every change of services goes through its stages (change.go). It also has the commands
// for services, rollouts, environments and secrets. See DESIGN.md.
package deploy

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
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

// Sealer encrypts and decrypts values of secrets. The log has only the encrypted values, and never the keys.
type Sealer interface {
	Seal(ctx context.Context, value *core.SecretValue, data []byte) error
	Open(ctx context.Context, value *core.SecretValue) ([]byte, error)
}

// Config configures an Engine. All fields are required.
type Config struct {
	State   *state.State
	DataDir string // routes must not use files in it
	Drivers Drivers
	Uploads Uploads    // nil: uploads are refused
	Data    DataFinder // nil: no node is asked about sources and originals
	Secrets Sealer
	Now     func() time.Time
	// CheckAddress is needed only on members of a cluster.
	CheckAddress AddressChecker
}

// Engine executes commands on the leader. It is safe for concurrent use.
type Engine struct {
	state     *state.State
	dataDir   string
	drivers   Drivers
	uploads   Uploads
	data      DataFinder
	sealer    Sealer
	now       func() time.Time
	schemas   spec.Schemas
	rules     []rule
	evaluator compliance.Evaluator

	checkAddress AddressChecker
}

// New makes an Engine.
func New(config Config) *Engine {
	return &Engine{
		state: config.State, dataDir: config.DataDir, drivers: config.Drivers, sealer: config.Secrets, now: config.Now,
		uploads: config.Uploads, data: config.Data,
		schemas: published{config.State}, rules: rules, checkAddress: config.CheckAddress,
	}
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
