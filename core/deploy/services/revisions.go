package services

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// keepRevisions is how many of the newest revisions of a service stay as objects. The log keeps all of them.
	keepRevisions = 100
	// collectAfter is how many new revisions a service gets between two collections, each of which reads the revisions
	// of all services.
	collectAfter = 10
)

// revisionsLoop returns the loop that deletes old revisions, with the configs and signatures that only they use.
func revisionsLoop() loop.Loop {
	return loop.Loop{
		Name:    "revisions",
		Watches: []core.Kind{core.KindRevision},
		Writes:  []core.Kind{core.KindRevision, core.KindConfig, core.KindSignatures, core.KindService},
		Retry:   retry.Backoff{First: time.Second, Most: time.Hour},
		Start: func(term *loop.Term) loop.Reconciler {
			return &revisionCollector{Term: term, collected: map[string]int{}, due: map[string]bool{}}
		},
	}
}

type revisionCollector struct {
	*loop.Term
	collected map[string]int // by service: its newest revision at the last collection
	due       map[string]bool
}

// Round collects the services that have got enough new revisions.
func (c *revisionCollector) Round(ctx context.Context, due loop.Due) (time.Duration, error) {
	for _, change := range due.Changes {
		name := change.Service
		svc, _ := state.Services.Get(c.State.View(), name)
		if svc.Revisions < c.collected[name] {
			delete(c.collected, name) // the service was deleted
		}
		if svc.Revisions >= max(keepRevisions, c.collected[name])+collectAfter {
			c.due[name], c.collected[name] = true, svc.Revisions
		}
	}

	meta := core.VerbRolloutCollect.By(loop.Principal, "older than the newest revisions")
	for name := range c.due {
		for more := true; more; {
			_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
				more = collectRevisions(tx, name)
				return nil
			})
			if err != nil {
				return 0, err
			}
		}
		delete(c.due, name)
	}
	return 0, nil
}

// collectRevisions deletes revisions of a service that nothing needs. It reports whether some did not fit into the
// transaction.
func collectRevisions(tx *state.Tx, service string) (more bool) {
	svc, exists := state.Services.Get(tx, service)
	if !exists || svc.Deleting {
		return false
	}

	needed := neededRevisions(tx)
	var old []string
	configs, signatures := map[string]bool{}, map[string]bool{}
	for id, revision := range state.Revisions.By(tx, state.ByService, service) {
		if needed[id] {
			continue
		}
		if len(old)+len(configs) >= maxSweep {
			more = true
			break
		}

		old = append(old, id)
		signatures[signaturesID(&revision.Spec)] = true
		for _, m := range revision.Spec.Mounts {
			configs[core.ConfigID(m.Config, m.Digest)] = true
		}
	}
	if len(old) == 0 {
		return false
	}

	// A rollback to one of these revisions writes the service, too. So only one of the two transactions can commit.
	// planning.PutRevision does the same for configs.
	state.Services.Put(tx, service, svc)
	for _, id := range old {
		state.Revisions.Delete(tx, id)
	}

	for _, revision := range state.Revisions.All(tx) {
		delete(signatures, signaturesID(&revision.Spec))
		for _, m := range revision.Spec.Mounts {
			delete(configs, core.ConfigID(m.Config, m.Digest))
		}
	}
	for id := range configs {
		state.Configs.Delete(tx, id)
	}
	for id := range signatures {
		state.Signatures.Delete(tx, id)
	}
	return more
}

func signaturesID(s *core.Spec) string {
	return core.BillID(s.Compute.Driver, s.Artifact.Origin().Digest)
}

// neededRevisions returns the ids of the newest revisions, and of those to which other objects refer.
func neededRevisions(r state.Reader) map[string]bool {
	needed := map[string]bool{}
	var need func(service string, numbers ...int)
	need = func(service string, numbers ...int) {
		for _, number := range numbers {
			id := core.RevisionID(service, number)
			if needed[id] {
				continue
			}
			needed[id] = true
			revision, _ := state.Revisions.Get(r, id)
			for _, call := range revision.Spec.Calls {
				need(call.Service, call.Revision)
			}
		}
	}

	for name, svc := range state.Services.All(r) {
		// The first revision dates the service, which tells its data from that of an earlier service with this name.
		need(name, 1, svc.Revision, svc.Active, svc.Previous)
		for age := range min(keepRevisions, svc.Revisions) {
			need(name, svc.Revisions-age)
		}
	}
	for _, inst := range state.Instances.All(r) {
		need(inst.Service, inst.Revision)
	}
	for _, rollout := range state.Rollouts.All(r) {
		need(rollout.Service, rollout.From, rollout.To, rollout.LastGood)
	}
	for _, run := range state.TaskRuns.All(r) {
		need(run.Service, run.Revision)
	}
	for _, snapshot := range state.VolumeSnapshots.All(r) {
		need(snapshot.Service, snapshot.Revision)
	}
	for _, patch := range state.Patches.All(r) {
		for _, step := range patch.Steps {
			need(step.Service, step.Revision)
		}
	}
	return needed
}
