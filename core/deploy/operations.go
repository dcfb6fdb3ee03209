// Package deploy has the commands of operators. They run on the leader. Operations.admit checks every change of services. See DESIGN.md.
package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Resolver pins artifacts: it gets the digest from the service's compute driver.
type Resolver interface {
	Resolve(ctx context.Context, compute core.Compute, artifact core.Artifact) (core.Artifact, error)
}

// Config configures Operations. State and Resolver are required.
type Config struct {
	State      *state.State
	Node       string       // this node; a patch updates the leader's machine last
	Schemas    spec.Schemas // of the published drivers; nil: those in State
	Resolver   Resolver
	Signatures SignatureFinder  // nil: no signatures are searched
	History    History          // for checkpoints; nil: they are CodeUnsupported
	Secrets    Sealer           // encrypts the values of secrets; nil: they are CodeUnsupported
	Now        func() time.Time // nil: time.Now
}

// Operations has the commands of operators. They run on the leader, and are safe for concurrent use.
//
// Each command is one transaction, which includes the planner's next step. A command with a request id is executed once, however often it is
// repeated.
type Operations struct {
	state      *state.State
	node       string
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

// New makes Operations.
func New(config Config) *Operations {
	o := &Operations{
		state: config.State, node: config.Node, schemas: config.Schemas, resolver: config.Resolver, signatures: config.Signatures,
		history: config.History, sealer: config.Secrets, now: config.Now, rules: rules,
	}
	if o.schemas == nil {
		o.schemas = published{o.state}
	}
	if o.now == nil {
		o.now = time.Now
	}
	return o
}

// verb calls decide with the view of one service, and writes its change together with the planner's next step.
func (o *Operations) verb(ctx context.Context, meta core.Meta, service string, decide func(*state.Tx, *rollout.View) (rollout.Change, error)) (core.Applied, error) {
	var applied core.Applied
	var err error
	applied.Receipt, err = o.state.Update(ctx, meta, func(tx *state.Tx) error {
		applied.Rollouts = nil
		if err := checkNoRecovery(tx); err != nil {
			return err
		}
		view, ok := planning.View(tx, service, tx.Seq())
		if !ok {
			return errNoService(service)
		}
		change, err := decide(tx, &view)
		if err != nil {
			return err
		}
		applied.Revision, applied.Note = change.Goal, change.Note
		if change.Note != "" { // nothing to do; a rollout to the same revision may be in progress
			if r := view.Rollout; r != nil && !r.Phase.Done() && r.LeadsTo() == change.Goal {
				applied.Rollouts = []string{r.ID()}
			}
			return nil
		}
		applied.Rollouts = planning.NewWriter(o.now()).Advance(tx, view, change)
		return nil
	})
	if err != nil {
		o.storeRefusal(ctx, meta, err)
		return core.Applied{}, err
	}
	return o.answerReplayed(ctx, applied)
}

// checkNoRecovery refuses changes while a restore waits for its approval.
func checkNoRecovery(r state.Reader) error {
	if !state.IsFrozen(r) {
		return nil
	}
	return core.Errorf(core.CodeConflict, "the cluster was restored from a snapshot; changes are refused until the recovery is approved").
		WithHint("check `instar recovery show`, then run `instar recovery approve`")
}

// answerReplayed answers a repeated request with the result of the first one.
func (o *Operations) answerReplayed(ctx context.Context, applied core.Applied) (core.Applied, error) {
	if !applied.Receipt.Replayed {
		return applied, nil
	}
	applied.Plan, applied.Rollouts, applied.Revision, applied.Note = nil, nil, 0, ""
	record, err := o.state.Record(ctx, applied.Receipt.Seq)
	if err != nil {
		return core.Applied{}, fmt.Errorf("read the result of the first request: %w", err)
	}
	for i := range record.Txn.Ops {
		op := &record.Txn.Ops[i]
		r, ok := state.Rollouts.Decode(op)
		if !ok || op.IfSeq != 0 && (r.AbortAsked == "" || r.Phase == core.RolloutSuperseded) {
			continue // the request has neither begun nor aborted it
		}
		applied.Rollouts, applied.Revision = append(applied.Rollouts, r.ID()), r.LeadsTo()
	}
	return applied, nil
}

func errNoService(name string) error {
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
