package state_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/core/state/loop/looptest"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// leader runs one loop in a synctest bubble, and notes the times of its rounds.
type leader struct {
	*testing.T
	*loop.Runner
	began time.Time
	ended chan error

	mu     sync.Mutex
	rounds []time.Duration // since began
}

// asLeader runs a test in a bubble, with a state whose loop has not started yet.
func asLeader(t *testing.T, test func(*leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		st := state.New(coretest.NewStore())
		go func() { _ = st.Run(t.Context()) }()
		synctest.Wait()
		test(&leader{T: t, Runner: looptest.NewRunner(st), began: time.Now(), ended: make(chan error, 1)})
	})
}

type round func(context.Context, *loop.Term, loop.Due) (time.Duration, error)

func idle(context.Context, *loop.Term, loop.Due) (time.Duration, error) { return 0, nil }

func (l *leader) run(declared loop.Loop, do round) {
	declared.Name = "test"
	declared.Start = func(term *loop.Term) loop.Reconciler {
		return loop.RoundFunc(func(ctx context.Context, due loop.Due) (time.Duration, error) {
			l.mu.Lock()
			l.rounds = append(l.rounds, time.Since(l.began))
			l.mu.Unlock()
			return do(ctx, term, due)
		})
	}
	go func() { l.ended <- l.Runner.Run(l.Context(), []loop.Loop{declared}) }()
	synctest.Wait()
}

func (l *leader) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (l *leader) wantRounds(seconds ...int) {
	l.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	isAt := func(got time.Duration, second int) bool { return got == time.Duration(second)*time.Second }
	if !slices.EqualFunc(l.rounds, seconds, isAt) {
		l.Fatalf("rounds at %v, want them at the seconds %d", l.rounds, seconds)
	}
}

func (l *leader) putService(ctx context.Context) error {
	_, err := l.State.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Services.Put(tx, "shop", core.Service{Format: core.Format, Name: "shop"})
		return nil
	})
	return err
}

func (l *leader) changeService() {
	l.Helper()
	if err := l.putService(l.Context()); err != nil {
		l.Fatal(err)
	}
	synctest.Wait()
}

// putRecovery writes a recovery, which waits for its approval if approved is zero.
func (l *leader) putRecovery(approved time.Time) {
	l.Helper()
	_, err := l.State.Update(l.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: core.Format, Approved: approved})
		return nil
	})
	if err != nil {
		l.Fatal(err)
	}
	synctest.Wait()
}

func TestNewLoopIsFrozenDuringARecovery(t *testing.T) {
	asLeader(t, func(l *leader) {
		l.putRecovery(time.Time{})
		l.run(loop.Loop{}, func(context.Context, *loop.Term, loop.Due) (time.Duration, error) { return time.Second, nil })
		l.pass(5 * time.Second)
		l.wantRounds()
		l.putRecovery(time.Now())
		l.pass(time.Second)
		l.putRecovery(time.Time{})
		l.pass(5 * time.Second)
		l.wantRounds(5, 6)
	})
}

func TestLoopThatDeclaresItRunsDuringARecovery(t *testing.T) {
	asLeader(t, func(l *leader) {
		l.putRecovery(time.Time{})
		declared := loop.Loop{DuringRecovery: true, Writes: []core.Kind{core.KindService}}
		l.run(declared, func(ctx context.Context, _ *loop.Term, _ loop.Due) (time.Duration, error) {
			return 0, l.putService(ctx)
		})
		if state.Services.Seq(l.State.View(), "shop") == 0 {
			l.Error("it has not written")
		}
	})
}

// The job ignores the end of its term, as a write does that is already on its way.
func TestRestoreEndsJobsAndRefusesTheirWrites(t *testing.T) {
	asLeader(t, func(l *leader) {
		result := make(chan error, 1)
		job := func(ctx context.Context) {
			<-ctx.Done()
			result <- l.putService(context.WithoutCancel(ctx))
		}
		declared := loop.Loop{Writes: []core.Kind{core.KindService}}
		l.run(declared, func(_ context.Context, term *loop.Term, _ loop.Due) (time.Duration, error) {
			if !term.Jobs.Start("job", job) || term.Jobs.Start("job", job) {
				l.Error("a job must start once")
			}
			return 0, nil
		})
		l.putRecovery(time.Time{})
		if err := <-result; core.CodeOf(err) != core.CodeConflict || state.Services.Seq(l.State.View(), "shop") != 0 {
			l.Errorf("the write was not refused: %v", err)
		}
	})
}

func TestUndeclaredWrite(t *testing.T) {
	for _, strict := range []bool{true, false} {
		asLeader(t, func(l *leader) {
			l.Strict = strict
			declared := loop.Loop{Writes: []core.Kind{core.KindRoute}}
			l.run(declared, func(ctx context.Context, _ *loop.Term, _ loop.Due) (time.Duration, error) {
				return 0, l.putService(ctx)
			})
			written := state.Services.Seq(l.State.View(), "shop") != 0
			if written == strict || l.Metrics.Figures()["test"].Undeclared != 1 {
				l.Errorf("strict: %t, written: %t, %+v", strict, written, l.Metrics.Figures())
			}
			if !strict {
				return
			}
			if err := <-l.ended; !strings.Contains(err.Error(), `loop "test" writes the kind "service"`) {
				l.Errorf("the runner has ended with %v", err)
			}
		})
	}
}

// A daemon that has caught up reports the instances that a shutdown has stopped.
func TestWritesOfCatchUpAreNotTheLoops(t *testing.T) {
	asLeader(t, func(l *leader) {
		l.CatchUp = l.putService
		l.run(loop.Loop{}, idle)
		l.wantRounds(0)
	})
}

func TestFailedRoundsBackOff(t *testing.T) {
	asLeader(t, func(l *leader) {
		declared := loop.Loop{
			Watches: []core.Kind{core.KindService}, Retry: retry.Backoff{First: time.Second, Most: 4 * time.Second},
			RetryOnChange: true,
		}
		l.run(declared, func(_ context.Context, _ *loop.Term, due loop.Due) (time.Duration, error) {
			if !due.All {
				l.Error("the round after a failure must check everything")
			}
			if time.Since(l.began) == 12*time.Second {
				return time.Second, nil
			}
			return 0, errors.New("failed")
		})
		l.pass(11 * time.Second)
		l.changeService() // it shortens the back-off to First
		l.pass(3 * time.Second)
		l.wantRounds(0, 1, 3, 7, 11, 12, 13, 14)
		if f := l.Metrics.Figures()["test"]; f.Rounds != 8 || f.Errors != 7 {
			l.Errorf("%+v", f)
		}
	})
}

// A failure that lasts must not fill the log of a busy cluster.
func TestChangesDoNotShortenTheBackOff(t *testing.T) {
	asLeader(t, func(l *leader) {
		declared := loop.Loop{
			Watches: []core.Kind{core.KindService}, Retry: retry.Backoff{First: time.Second, Most: 4 * time.Second},
		}
		l.run(declared, func(context.Context, *loop.Term, loop.Due) (time.Duration, error) {
			return 0, errors.New("failed")
		})
		for range 12 {
			l.changeService()
			l.pass(time.Second)
		}
		l.wantRounds(0, 1, 3, 7, 11)
	})
}

// I14: changes of other kinds cause no round, and neither does time.
func TestLoopRestsWithoutACause(t *testing.T) {
	asLeader(t, func(l *leader) {
		l.run(loop.Loop{Watches: []core.Kind{core.KindRoute}}, idle)
		l.changeService()
		l.pass(time.Hour)
		l.wantRounds(0)
	})
}

func TestPauseAndDelayJoinChanges(t *testing.T) {
	for want, declared := range map[int]loop.Loop{3: {Pause: 3 * time.Second}, 4: {Delay: 3 * time.Second}} {
		asLeader(t, func(l *leader) {
			declared.Watches = []core.Kind{core.KindService}
			l.run(declared, idle)
			for range 2 {
				l.pass(time.Second)
				l.changeService()
			}
			l.pass(time.Minute)
			l.wantRounds(0, want)
		})
	}
}

// Policies that depend on the time need this in a cluster that is never quiet.
func TestChangesDoNotPostponeTheCheckOfEverything(t *testing.T) {
	asLeader(t, func(l *leader) {
		all := make(chan time.Duration, 10)
		declared := loop.Loop{Watches: []core.Kind{core.KindService}, Every: 5 * time.Second}
		l.run(declared, func(_ context.Context, _ *loop.Term, due loop.Due) (time.Duration, error) {
			if due.All {
				all <- time.Since(l.began)
			}
			return 5 * time.Second, nil
		})
		for range 3 {
			l.pass(2 * time.Second)
			l.changeService()
		}
		if first, second := <-all, <-all; first != 0 || second != 5*time.Second {
			l.Errorf("everything was checked at %s and %s", first, second)
		}
	})
}

func TestKeysOfAQueueDoNotWaitForEachOther(t *testing.T) {
	asLeader(t, func(l *leader) {
		steps := map[string]chan struct{}{"failing": make(chan struct{}, 20), "timed": make(chan struct{}, 20)}
		step := func(_ context.Context, key string, _ uint64) (loop.Result, error) {
			steps[key] <- struct{}{}
			if key == "failing" {
				return loop.Result{}, errors.New("failed")
			}
			return loop.Result{Next: time.Second}, nil
		}
		declared := loop.Loop{Retry: retry.Backoff{First: time.Second}}
		l.run(declared, func(_ context.Context, term *loop.Term, _ loop.Due) (time.Duration, error) {
			queue := term.NewQueue(1, step)
			queue.Add("failing", 0)
			queue.Add("timed", 0)
			return 0, nil
		})
		l.pass(7 * time.Second)
		if failing, timed := len(steps["failing"]), len(steps["timed"]); failing != 4 || timed != 8 {
			l.Errorf("%d failing and %d timed steps", failing, timed)
		}
	})
}

func TestInvalidLoopsAreRefused(t *testing.T) {
	start := func(*loop.Term) loop.Reconciler { return nil }
	for want, loops := range map[string][]loop.Loop{
		"needs a name":       {{Start: start}},
		"a Start function":   {{Name: "a"}},
		"two loops":          {{Name: "a", Start: start}, {Name: "a", Start: start}},
		`unknown kind "foo"`: {{Name: "a", Start: start, Writes: []core.Kind{"foo"}}},
	} {
		if err := loop.Check(loops); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
