package patching

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// question is what the leader asks a source. All services with the same question share one answer, so the load of
// a registry grows with the sources, and not with the services.
type question struct {
	driver, target string
	source, follow string
	reader         core.SourceReader // only for files, because a registry gives every reader the same answer
}

func questionOf(rev *core.Revision, p *core.Patching) question {
	q := question{
		driver: rev.Spec.Compute.Driver, target: rev.Spec.Compute.Target,
		source: rev.Spec.Artifact.Source, follow: p.Spec.Follow,
	}
	if !rev.Spec.Artifact.IsReference() {
		q.reader = p.Reader
	}
	return q
}

func (q question) job() string { return fmt.Sprintf("%s%#v", askJob, q) }

// answer is what a source has named as its newest artifact, or why it has named none.
type answer struct {
	artifact core.Artifact
	err      error
	asked    time.Time
	seq      uint64 // of the state when the source was asked; a later revision may have a newer artifact than this
}

// expires returns when the source must be asked again.
func (a *answer) expires() time.Time {
	if a.err != nil {
		return a.asked.Add(askAfterFailure)
	}
	return a.asked.Add(renewEvery)
}

// answers are the latest answers of one term. Jobs add them, and rounds read them.
type answers struct {
	mu sync.Mutex
	by map[question]*answer
}

func (a *answers) put(q question, latest *answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.by[q] = latest
}

// current drops the answers that nothing has renewed for long, because no service has their question any more.
// It returns a copy of the others.
func (a *answers) current(now time.Time) map[question]*answer {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.by, func(_ question, old *answer) bool { return now.Sub(old.asked) > 2*renewEvery })
	return maps.Clone(a.by)
}

// ask asks the source of a service's artifact for its newest one.
func (f *Feature) ask(ctx context.Context, rev *core.Revision, p *core.Patching) *answer {
	a := &answer{asked: f.Now(), seq: f.State.View().Seq()}
	ctx, cancel := context.WithTimeout(asReader(ctx, p.Reader), sourceTimeout)
	defer cancel()
	ctx, warnings := sdk.WithWarnings(ctx)
	a.artifact, a.err = f.askSource(ctx, rev, p.Spec.Follow)

	switch doubts := warnings(); {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		a.err = fmt.Errorf("%s has not answered within %s", rev.Spec.Artifact.Source, sourceTimeout)
	case a.err == nil && len(doubts) > 0:
		// A driver warns if it pins what a node has, without the word of the registry. That is good enough for an apply,
		// whose user reads the warning, but it does not show that the service is current.
		a.err = errors.New(strings.Join(doubts, "; "))
	}
	return a
}
