package problems

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	checkEvery = 15 * time.Second
	// lasting is how long a problem must be there to be recorded, and gone to be deleted. What instar repairs sooner
	// wakes nobody, and a problem that comes and goes is announced once.
	lasting = time.Minute
	// maxChanges limits the problems that one round writes.
	maxChanges = 200
)

// Loop returns the loop that records the beginning and the end of each lasting warning and critical problem.
func Loop(f *Finder) loop.Loop {
	return loop.Loop{
		Name:   "problems",
		Writes: []core.Kind{core.KindProblem},
		Every:  checkEvery,
		Retry:  retry.Backoff{First: checkEvery, Most: checkEvery},
		Start:  func(term *loop.Term) loop.Reconciler { return &recorder{Term: term, finder: f} },
	}
}

// recorder keeps the stored problems current during one term.
type recorder struct {
	*loop.Term
	finder *Finder
	// differs says, by id, since when the list and the stored problems disagree; nil before the first round.
	differs map[string]time.Time
}

// Round writes the differences that have lasted.
func (r *recorder) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	view := r.State.View()
	if r.differs == nil || !state.HasLevel(view, core.LevelResilience) { // a new leader has more urgent work
		r.differs = map[string]time.Time{}
		return 0, nil
	}
	due := r.lastingOf(differences(view, r.finder.List(ctx, view).All()), r.Now())
	if len(due) == 0 {
		return 0, nil
	}
	_, err := r.State.Update(ctx, core.VerbProblemObserve.By(loop.Principal, ""), func(tx *state.Tx) error {
		for id, p := range due {
			if p == nil {
				state.Problems.Delete(tx, id)
			} else {
				state.Problems.Put(tx, id, core.LastingProblem{Format: core.Format, Risk: *p})
			}
		}
		return nil
	})
	if err == nil {
		for id := range due {
			delete(r.differs, id)
		}
	}
	return 0, err
}

// differences returns, by id, the problems that are new or have another severity, and nil for those that have ended.
// Other words are no difference (I14). risks has the worst first.
func differences(v *state.View, risks []core.Risk) map[string]*core.Risk {
	out := map[string]*core.Risk{}
	for _, p := range risks {
		if id := idOf(&p); p.Severity != core.SeverityNotice && out[id] == nil {
			out[id] = &p
		}
	}
	for id, stored := range state.Problems.All(v) {
		if p := out[id]; p == nil {
			out[id] = nil
		} else if p.Severity == stored.Severity {
			delete(out, id)
		}
	}
	return out
}

// lastingOf returns the differences that each round has found for long enough, as they are stored.
func (r *recorder) lastingOf(found map[string]*core.Risk, now time.Time) map[string]*core.Risk {
	maps.DeleteFunc(r.differs, func(id string, _ time.Time) bool {
		_, still := found[id]
		return !still
	})
	due := map[string]*core.Risk{}
	for id, p := range found {
		if since, known := r.differs[id]; !known {
			r.differs[id] = now
		} else if now.Sub(since) >= lasting && len(due) < maxChanges {
			due[id] = forRecord(p, since)
		}
	}
	return due
}

// forRecord removes what is soon outdated, and the output of instances. p may be nil.
func forRecord(p *core.Risk, firstSeen time.Time) *core.Risk {
	if p == nil {
		return nil
	}
	p.Next, p.NextAt = "", time.Time{}
	if p.Since.IsZero() {
		p.Since = firstSeen.UTC().Round(0)
	}
	if p.Cause != nil {
		p.Cause = &core.Failure{Message: core.WithoutExcerpts(p.Cause.Message)}
	}
	return p
}

// idOf returns the id of a stored problem. It has a digest, because a subject may be any path.
func idOf(r *core.Risk) string { return fmt.Sprintf("%s-%.8x", r.Code, sha256.Sum256([]byte(r.Key()))) }

// addSince gives problems the time at which they were first seen, unless they know an earlier one.
func addSince(v *state.View, risks []core.Risk) {
	for i := range risks {
		r := &risks[i]
		if stored, is := state.Problems.Get(v, idOf(r)); is && (r.Since.IsZero() || stored.Since.Before(r.Since)) {
			r.Since = stored.Since
		}
	}
}
