package patching

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

const (
	// askAfterFailure is the time until a source that has failed is asked again, or a refused release is tried again.
	askAfterFailure = 15 * time.Minute
	// confirmedFor is the greatest age of the answer on which a release relies.
	confirmedFor = 5 * time.Minute
	// maxRecorded limits the services that one transaction changes.
	maxRecorded = 200
)

// The names of jobs begin with these.
const (
	askJob     = "ask "
	releaseJob = "release "
)

// UpdatesLoop returns the loop over the services whose patch block has updates. It has jobs of its own, so that
// registries that hang do not delay a patch of a vulnerability.
func (f *Feature) UpdatesLoop() loop.Loop {
	return loop.Loop{
		Name:    "updates",
		Watches: []core.Kind{core.KindPatching, core.KindRollout, core.KindPolicySet},
		Writes:  deploy.Writes(core.KindPatching, core.KindPolicySet),
		Every:   checkEvery,
		Delay:   minPause,
		Start: func(term *loop.Term) loop.Reconciler {
			return &updater{
				Term: term, feature: f, answers: &answers{by: map[question]*answer{}}, recorded: map[string]recording{},
				tried: map[string]attempt{},
			}
		},
	}
}

type updater struct {
	*loop.Term
	feature  *Feature
	answers  *answers
	recorded map[string]recording // by service
	tried    map[string]attempt   // by service
}

// recording says from what the stored knowledge of a service was made. While it is the same, a round need not read the
// service's history.
type recording struct {
	answer   *answer
	rollouts int
	seq      uint64 // of the Patching
}

// attempt is the latest attempt to release an artifact for a service.
type attempt struct {
	digest   core.Digest
	at       time.Time
	policies int // other policies may allow what was refused
}

// watched is a service with updates that no rollout changes now.
type watched struct {
	core.Patching
	serving  core.Revision
	rollouts int
	question question
	answer   *answer // nil: the source must be asked first
}

// Round asks the sources that are due, stores what they have answered, and begins the releases that are due.
func (u *updater) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	running := u.Jobs.Running() // before the view and the answers, which then have the results of all other jobs
	view, now := u.State.View(), u.Now()
	services, renewing := watchedOf(view, u.answers.current(now), now)
	u.forgetDeleted(view)

	if wrote, err := u.record(ctx, view, services, now); wrote || err != nil {
		return 0, err // the write causes the next round
	}

	next := now.Add(checkEvery)
	var unasked, due []*watched
	for _, w := range services {
		at, hasRelease := u.releaseTime(view, w, now)
		isDue := hasRelease && !at.After(now)
		switch {
		case w.answer == nil || !w.answer.expires().After(now):
			unasked = append(unasked, w)
		case isDue && !w.isConfirmed(now):
			unasked = append(unasked, w)
		case isDue:
			due = append(due, w)
		case hasRelease && at.Before(next):
			next = at
		}
	}
	u.startAsking(unasked, running)
	u.startReleases(view, due, maxReplacing-renewing-countJobs(running, releaseJob), now)
	return loop.Until(next, u.Now()), nil
}

// watchedOf returns the services to look at, and the number of services that get a newer artifact now.
func watchedOf(view *state.View, answers map[question]*answer, now time.Time) (services []*watched, renewing int) {
	for name, p := range state.Patchings.All(view) {
		svc, _ := state.Services.Get(view, name)
		newest, _ := state.Rollouts.Get(view, core.RolloutID(name, svc.Rollouts))
		isRenewal := newest.EffectiveRequest().Action == core.RolloutForRenewal
		if state.CurrentRollout(view, name) != "" {
			if isRenewal {
				renewing++
			}
			continue
		}

		serving, err := servingRevision(view, name)
		if p.Spec.Updates == "" || err != nil {
			continue
		}
		w := &watched{Patching: p, serving: serving, rollouts: svc.Rollouts, question: questionOf(&serving, &p)}
		if patch.CheckSource(serving.Spec.Artifact) != nil {
			// The plan has said that it gets no updates. This answer removes what an earlier source has left.
			w.answer = &answer{artifact: serving.Spec.Artifact.Origin(), asked: now}
			services = append(services, w)
			continue
		}

		// An apply pins what the source names at that moment, so an earlier answer may name an older artifact.
		// A renewal that has released what the answer names needs no other.
		a := answers[w.question]
		isReleased := a != nil && isRenewal && a.artifact.Digest == serving.Spec.Artifact.Digest
		if isReleased || isNewerThan(a, view, &serving) {
			w.answer = a
		}
		services = append(services, w)
	}
	return services, renewing
}

func isNewerThan(a *answer, r state.Reader, rev *core.Revision) bool {
	return a != nil && a.seq >= state.Revisions.Seq(r, core.RevisionID(rev.Service, rev.Number))
}

// isConfirmed reports whether the source has named the newer artifact after its wait, and a short time ago. A maker who
// finds a fault withdraws the artifact, and the wait is there to notice that.
func (w *watched) isConfirmed(now time.Time) bool {
	hadWaited := w.Spec.Wait() == 0 || patch.HasWaited(&w.Spec, w.Newer, w.answer.asked)
	return hadWaited && now.Sub(w.answer.asked) <= confirmedFor
}

func (u *updater) forgetDeleted(view *state.View) {
	for name := range u.recorded {
		if state.Patchings.Seq(view, name) == 0 {
			delete(u.recorded, name)
			delete(u.tried, name)
		}
	}
}

// record stores what the answers change in the knowledge of services, and reports whether there was anything (I14).
func (u *updater) record(ctx context.Context, view *state.View, services []*watched, now time.Time) (bool, error) {
	var changed []core.Patching
	for _, w := range services {
		from := recording{answer: w.answer, rollouts: w.rollouts, seq: state.Patchings.Seq(view, w.Service)}
		if w.answer == nil || u.recorded[w.Service] == from {
			continue
		}
		if p := w.learn(view, now); reflect.DeepEqual(p, w.Patching) {
			u.recorded[w.Service] = from
		} else if len(changed) < maxRecorded {
			changed = append(changed, p)
		}
	}
	if len(changed) == 0 {
		return false, nil
	}

	meta := core.VerbServicePatchObserve.By(loop.Principal, "")
	_, err := u.State.Update(ctx, meta, func(tx *state.Tx) error {
		for _, p := range changed {
			if state.Patchings.Seq(tx, p.Service) == state.Patchings.Seq(view, p.Service) {
				state.Patchings.Put(tx, p.Service, p)
			}
		}
		return nil
	})
	return true, err
}

// learn returns the Patching of a service with what the answer of its source says.
func (w *watched) learn(r state.Reader, now time.Time) core.Patching {
	p := w.Patching
	if w.answer.err != nil {
		if p.Unchecked == nil {
			p.Unchecked = &core.SourceFailure{Since: now.UTC().Round(0), Message: w.answer.err.Error()}
		}
		return p
	}

	p.Unchecked = nil
	p.Newer = patch.Observe(p.Newer, w.serving.Spec.Artifact.Origin().Digest, w.answer.artifact, now)
	if p.Newer != nil && !p.Newer.TakenBack {
		p.Newer.TakenBack = planning.StaysBack(r, p.Service, p.Newer.Artifact.Digest, now)
	}
	return p
}

// releaseTime returns when the leader next tries to release the newer artifact of a service; false: it does not.
func (u *updater) releaseTime(view *state.View, w *watched, now time.Time) (time.Time, bool) {
	if w.answer == nil || w.answer.err != nil {
		return time.Time{}, false
	}
	if w.Newer == nil || w.Newer.TakenBack || !patch.Releases(&w.Spec, &w.serving.Spec) {
		return time.Time{}, false
	}
	if w.serving.Spec.Artifact.IsDerived() {
		return time.Time{}, false // only a patch returns to the source, because it scans first
	}

	from := now
	last := u.tried[w.Service]
	if last.digest == w.Newer.Artifact.Digest && last.policies == compliance.CurrentSet(view) {
		from = latest(now, last.at.Add(askAfterFailure))
	}
	at := patch.ReleaseTime(&w.Spec, w.Newer, from)
	return at, !at.IsZero()
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func countJobs(running map[string]bool, prefix string) (n int) {
	for name := range running {
		if strings.HasPrefix(name, prefix) {
			n++
		}
	}
	return n
}

// startAsking asks the sources of services, those with the oldest answers first, so that none waits for ever.
func (u *updater) startAsking(services []*watched, running map[string]bool) {
	asked := func(w *watched) time.Time {
		if w.answer == nil {
			return time.Time{}
		}
		return w.answer.asked
	}
	slices.SortStableFunc(services, func(a, b *watched) int { return asked(a).Compare(asked(b)) })

	free := maxJobs - countJobs(running, askJob)
	for _, w := range services {
		job := w.question.job()
		if running[job] || free <= 0 {
			continue
		}
		running[job] = true
		free--
		u.Jobs.StartThen(job, func(ctx context.Context) {
			u.answers.put(w.question, u.feature.ask(ctx, &w.serving, &w.Patching))
		}, u.Wake)
	}
}

// startReleases begins the releases of at most free services.
func (u *updater) startReleases(view *state.View, due []*watched, free int, now time.Time) {
	for _, w := range due {
		if free <= 0 {
			return
		}
		digest := w.Newer.Artifact.Digest
		u.tried[w.Service] = attempt{digest: digest, at: now, policies: compliance.CurrentSet(view)}
		if planning.WasTakenBack(view, w.Service, digest, now) {
			continue // its rollout has met an outage, and is repeated later
		}
		free--
		u.Jobs.StartThen(releaseJob+w.Service, func(ctx context.Context) { u.release(ctx, w) }, u.Wake)
	}
}

// release begins the rollout of a newer artifact, and stores why if it cannot.
func (u *updater) release(ctx context.Context, w *watched) {
	asking, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	err := u.feature.checkVolumes(asReader(asking, w.Reader), &w.serving, w.Newer.Artifact)
	if err == nil {
		err = u.feature.release(asking, &w.serving, w.Newer.Artifact, patch.UpdateReason(&w.Spec, w.Newer))
	}

	var refusal string
	if err != nil {
		refusal = err.Error()
	}
	if ctx.Err() != nil || refusal == w.Newer.Refusal {
		return
	}
	_, err = u.State.Update(ctx, core.VerbServicePatchObserve.By(loop.Principal, ""), func(tx *state.Tx) error {
		p, _ := state.Patchings.Get(tx, w.Service)
		if p.Newer == nil || p.Newer.Artifact.Digest != w.Newer.Artifact.Digest {
			return nil
		}
		// A rollout that has begun meanwhile is no refusal. The service is looked at again when that has ended.
		if refusal != "" && state.CurrentRollout(tx, w.Service) != "" {
			return nil
		}
		newer := *p.Newer
		newer.Refusal = refusal
		p.Newer = &newer
		state.Patchings.Put(tx, w.Service, p)
		return nil
	})
	if err != nil && ctx.Err() == nil {
		u.Log.Warn("cannot store why a newer artifact is not released", "service", w.Service, "error", err)
	}
}
