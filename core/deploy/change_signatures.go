package deploy

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

const (
	// requiredSearch is the timeout of the search for the signatures of a set, if a policy needs them.
	requiredSearch = 30 * time.Second
	// optionalSearch is the timeout without such a policy, so that an unreachable registry does not delay changes.
	optionalSearch = 2 * time.Second
	// searches is the number of parallel searches.
	searches = 8
)

// FindSignatures searches the signatures of a set's artifacts. It also does so without a policy that needs them, so
// that a later policy can be evaluated for running services; then signatures in the store are enough.
func (e *Engine) FindSignatures(ctx context.Context, set *core.Set) admission.Signatures {
	return e.searchSignatures(ctx, set, nil)
}

// searchSignatures is FindSignatures with the signatures that came with uploads.
func (e *Engine) searchSignatures(
	ctx context.Context, set *core.Set, sent map[core.Digest][]core.Signature,
) admission.Signatures {
	view := e.state.View()
	if state.CheckLevel(view, "a signature", core.LevelApplications) != nil {
		return nil
	}
	required := slices.ContainsFunc(compliance.ActivePolicies(view), func(p core.Policy) bool {
		return compliance.NeedsSignatures(&p.Spec)
	})
	limit := optionalSearch
	if required {
		limit = requiredSearch
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	out := admission.Signatures{}
	var group sync.WaitGroup
	places := make(chan struct{}, searches)
	for i := range set.Services {
		spec := &set.Services[i].Spec
		id := core.BillID(spec.Compute.Driver, spec.Artifact.Origin().Digest)
		known, _ := state.Signatures.Get(view, id)
		// The source of a parent may have other content by now, or be an upload.
		areEnough := len(known.Found) > 0 && (!required || spec.Artifact.IsDerived())
		if out[id] != nil || spec.Artifact.Source == "" || areEnough {
			continue
		}
		now := &core.Signatures{
			Format: core.Format, Driver: spec.Compute.Driver, Digest: spec.Artifact.Origin().Digest,
			Source: spec.Artifact.Source, At: e.now().UTC().Round(0),
		}
		out[id] = now
		if found, uploaded := sent[spec.Artifact.Origin().Digest]; uploaded {
			now.Found = found
			continue
		}
		group.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			var err error
			now.Found, err = e.drivers.Signatures(ctx, spec.Compute, spec.Artifact.Origin())
			if err != nil {
				now.Found, now.Failure = known.Found, err.Error()
			}
			if errors.Is(err, context.DeadlineExceeded) {
				now.Failure = fmt.Sprintf("no answer within %s", limit)
			}
		})
	}
	group.Wait()
	if !required { // do not store that there are none: the artifact may be signed later
		for id, found := range out {
			if len(found.Found) == 0 {
				delete(out, id)
			}
		}
	}
	return out
}

// putSignatures is a step of the stage write. It stores the new signatures.
func putSignatures(_ context.Context, a *attempt) error {
	tx, set := a.tx, &a.Set
	for i := range set.Services {
		spec := &set.Services[i].Spec
		id := core.BillID(spec.Compute.Driver, spec.Artifact.Origin().Digest)
		found := a.Signatures[id]
		if found == nil {
			continue
		}
		known, is := state.Signatures.Get(tx, id)
		if is && known.Failure == found.Failure && reflect.DeepEqual(known.Found, found.Found) {
			continue
		}
		state.Signatures.Put(tx, id, *found)
	}
	return nil
}
