package scaling

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
)

// queryTimeout is the timeout of one query.
const queryTimeout = 3 * time.Second

// sources queries metrics drivers. A driver that does not answer in time is not asked again in the same tick, so that
// it does not delay other services.
type sources struct {
	queries Queries
	mu      sync.Mutex
	failed  map[string]error // by the name of the source
}

var errNotQueried = core.Errorf(core.CodeUnavailable, "queries run at the next tick")

// query returns the number that a source has for a metric at a time.
func (s *sources) query(ctx context.Context, m *core.Measured, at time.Time) (float64, error) {
	if err := s.failure(m.Source); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	n, err := s.queries.Number(ctx, *m, at)
	if err != nil && (errors.Is(ctx.Err(), context.DeadlineExceeded) || core.CodeOf(err) == core.CodeUnavailable) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.failed == nil {
			s.failed = map[string]error{}
		}
		s.failed[m.Source] = err
	}
	return n, err
}

// failure returns why a source is not asked again in this tick, or nil.
func (s *sources) failure(source string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed[source]
}
