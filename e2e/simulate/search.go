package simulate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Config says how histories are played.
type Config struct {
	Bin          string        // the folder with the binaries
	Witness      string        // the folder with the program witness
	Patience     time.Duration // in which the cluster must come to rest; 0: two minutes
	CommandLimit time.Duration // after which the operator stops waiting for a step; 0: 20 s, or 60 on a bad day
	Out          io.Writer
}

// Search plays the histories of consecutive seeds.
type Search struct {
	Config
	Seed      uint64
	Duration  time.Duration // in which histories begin
	Jobs      int           // histories at once
	ShrinkFor time.Duration // for each failure
	Released  bool          // draw only what earlier releases have
	BadDays   bool          // play only those
	Findings  string        // the folder for SEED.txtar and SEED.log of each failure

	mu                       sync.Mutex
	histories, steps, failed int
	pairs                    map[[2]string]bool
}

// Run returns an error if a history has failed. Its last line has the counts.
func (s *Search) Run(ctx context.Context) error {
	if err := os.MkdirAll(s.Findings, 0o750); err != nil {
		return err
	}
	s.pairs = map[[2]string]bool{}
	var group sync.WaitGroup
	var drawn atomic.Uint64
	end := time.Now().Add(s.Duration)
	for range s.Jobs {
		group.Go(func() {
			for more := true; more; more = ctx.Err() == nil && time.Now().Before(end) {
				n := drawn.Add(1) - 1
				if s.BadDays {
					n = 2*n + 1 - s.Seed%2
				}
				s.try(ctx, s.Seed+n)
			}
		})
	}
	group.Wait()
	_, err := fmt.Fprintf(s.Out, "from seed %d: %d histories, %d steps, %d pairs of operations, %d failed\n",
		s.Seed, s.histories, s.steps, len(s.pairs), s.failed)
	if s.failed > 0 {
		return ErrFound
	}
	return errors.Join(err, ctx.Err())
}

// ErrFound says that histories have failed. The search has printed them.
var ErrFound = errors.New("histories have failed")

func (s *Search) try(ctx context.Context, seed uint64) {
	var story strings.Builder
	h, config := Draw(seed, s.Released), s.Config
	config.Out = &story
	outcome, failure := Play(ctx, config, h)
	if ctx.Err() != nil {
		return
	}
	if failure != nil {
		h.Steps = h.Steps[:outcome.Steps]
		path := filepath.Join(s.Findings, fmt.Sprint(seed))
		failure = errors.Join(failure,
			os.WriteFile(path+".log", fmt.Appendf(nil, "%s%v\n%s", &story, failure, outcome.Logs), 0o600),
			os.WriteFile(path+".txtar", []byte(s.shrink(ctx, h, failure).String()), 0o600))
		fmt.Fprintf(&story, "FAIL seed %d: %v\n  make simulate REPLAY=%s.txtar\n", seed, failure, path)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = fmt.Fprintf(s.Out, "== seed %d\n%s", seed, &story)
	s.histories, s.steps = s.histories+1, s.steps+outcome.Steps
	if failure != nil {
		s.failed++
	}
	addPairs(s.pairs, outcome.Succeeded)
}

// shrink returns a shorter history in which the same check fails.
func (s *Search) shrink(ctx context.Context, h History, failure error) History {
	var first *ViolationError
	if !errors.As(failure, &first) {
		return h
	}
	ctx, cancel := context.WithTimeout(ctx, s.ShrinkFor)
	defer cancel()
	config := s.Config
	config.Out, config.Patience = io.Discard, commandLimit
	return shrink(ctx, h, func(shorter History) bool {
		var again *ViolationError
		_, err := Play(ctx, config, shorter)
		return errors.As(err, &again) && again.Check == first.Check
	})
}

// addPairs adds the ordered pairs of operations that have met on a service. A step without one is about all.
func addPairs(pairs map[[2]string]bool, steps []Step) {
	for i, a := range steps {
		for _, b := range steps[i+1:] {
			meet := a.service() == b.service() || a.service() == "" || b.service() == ""
			if meet && !a.has("sleep") && !b.has("sleep") {
				pairs[[2]string{operationOf(a).name, operationOf(b).name}] = true
			}
		}
	}
}
