// Package report writes the observations of a node's agent to the store.
//
// An observation is a whole object. Of several observations of an object, the latest is written. While one transaction
// is written, the next one collects. So a single observation is written immediately, and ten thousand at the same time
// need only a few transactions. While the store is not available, nothing is lost, and the memory depends on the number
// of objects.
package report

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	maxOps     = 2000
	maxBytes   = core.MaxValueBytes // of one batch: a quarter of the limit for a transaction
	firstRetry = 100 * time.Millisecond
	lastRetry  = 5 * time.Second
	// proposeTimeout limits one attempt. It is reached only without a leader.
	proposeTimeout = 15 * time.Second
)

// Updater is the part of state.State that the reporter needs.
type Updater interface {
	Update(ctx context.Context, meta core.Meta, fn func(*state.Tx) error) (core.Receipt, error)
}

// Observation is the state of one object that the agent has observed.
type Observation struct {
	Kind core.Kind
	ID   string
	// Size is the approximate size of the object's JSON in bytes.
	Size int
	// Write puts or deletes the object in tx, or does nothing if the observation is obsolete. It can be called several
	// times.
	Write func(tx *state.Tx)
}

// Reporter collects observations and writes them.
type Reporter struct {
	store  Updater
	meta   core.Meta
	logger hclog.Logger
	wake   chan struct{}

	mu      sync.Mutex
	busy    bool // a batch is being committed
	pending map[key]Observation
	order   []key // in which the objects of pending were first reported
}

type key struct {
	kind core.Kind
	id   string
}

// New returns the reporter of a node. Call its Run once.
func New(store Updater, node string, logger hclog.Logger) *Reporter {
	return &Reporter{
		store: store, logger: logger, wake: make(chan struct{}, 1), pending: map[key]Observation{},
		meta: core.Meta{Principal: "agent:" + node, Verb: string(core.VerbAgentReport), Origin: node},
	}
}

// Report queues observations and returns immediately. The observations of one call are written in one transaction if
// they fit, so that one cause leads to one record.
func (r *Reporter) Report(observations ...Observation) {
	if len(observations) == 0 {
		return
	}
	r.mu.Lock()
	for _, o := range observations {
		k := key{o.Kind, o.ID}
		if _, again := r.pending[k]; !again {
			r.order = append(r.order, k)
		}
		r.pending[k] = o
	}
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Idle reports whether all observations are written.
func (r *Reporter) Idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.busy && len(r.pending) == 0
}

// Run writes observations until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	for {
		batch := r.take()
		if len(batch) == 0 {
			select {
			case <-r.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		r.commit(ctx, batch)
		if ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		r.busy = false
		r.mu.Unlock()
	}
}

// take removes the oldest observations that fit into one transaction.
func (r *Reporter) take() []Observation {
	r.mu.Lock()
	defer r.mu.Unlock()
	var batch []Observation
	size := 0
	for _, k := range r.order {
		o := r.pending[k]
		if len(batch) == maxOps || (len(batch) > 0 && size+o.Size > maxBytes) {
			break
		}
		size += o.Size
		batch = append(batch, o)
		delete(r.pending, k)
	}
	r.order = r.order[len(batch):]
	r.busy = len(batch) > 0
	if len(r.order) == 0 {
		r.order = nil // frees the array
	}
	return batch
}

// commit retries until a batch is written. If the store refuses a batch permanently, commit divides it until the
// refused observation is alone, logs an error and drops it.
func (r *Reporter) commit(ctx context.Context, batch []Observation) {
	pause := retry.Backoff{First: firstRetry, Most: lastRetry}
	for len(batch) > 0 {
		err := r.propose(ctx, batch)
		switch {
		case err == nil || ctx.Err() != nil:
			return
		case permanent(err) && len(batch) == 1:
			r.logger.Error("the store refuses an observation", "kind", batch[0].Kind, "id", batch[0].ID, "error", err)
			return
		case permanent(err):
			half := len(batch) / 2
			r.commit(ctx, batch[:half])
			r.commit(ctx, batch[half:])
			return
		}
		delay := pause.Next()
		r.logger.Warn("cannot report, trying again", "observations", len(batch), "retry_in", delay, "error", err)
		if retry.Pause(ctx, delay) != nil {
			return
		}
		batch = r.renew(batch)
	}
}

func (r *Reporter) propose(ctx context.Context, batch []Observation) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := r.store.Update(ctx, r.meta, func(tx *state.Tx) error {
		for i := range batch {
			batch[i].Write(tx)
		}
		return nil
	})
	return err
}

// renew replaces observations of a failed batch by newer ones.
func (r *Reporter) renew(batch []Observation) []Observation {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range batch {
		k := key{batch[i].Kind, batch[i].ID}
		newer, ok := r.pending[k]
		if !ok {
			continue
		}
		batch[i] = newer
		delete(r.pending, k)
	}
	r.order = kept(r.order, r.pending)
	return batch
}

func kept(order []key, pending map[key]Observation) []key {
	out := make([]key, 0, len(pending))
	for _, k := range order {
		if _, ok := pending[k]; ok {
			out = append(out, k)
		}
	}
	return out
}

// permanent reports whether the store would refuse the same transaction again.
func permanent(err error) bool {
	switch core.CodeOf(err) {
	case core.CodeInvalid, core.CodeTooLarge, core.CodeDenied, core.CodeUnsupported:
		return true
	}
	return false
}
