package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// trial measures one system.
type trial struct {
	options
	name    string
	system  system
	results *results
}

func (t *trial) add(work, metric string, value float64, unit string) {
	fmt.Fprintf(os.Stderr, "%s, %s: %s %.4g %s\n", t.name, work, metric, value, unit)
	t.results.add(report.Row{Case: work, Subject: t.name, Metric: metric, Unit: unit}, value)
}

// onHosts starts the system on new hosts, and gives it work.
func (t *trial) onHosts(ctx context.Context, hosts int, work func(context.Context, *site) error) (err error) {
	lasting := context.WithoutCancel(ctx)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	s, err := newSite(ctx, hosts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.system.stop(lasting), s.close(lasting)) }()
	if err := t.system.start(ctx, s); err != nil {
		return err
	}
	return work(ctx, s)
}

func (t *trial) lifeOfAService(ctx context.Context, s *site) error {
	for _, step := range []func() error{
		func() error { return t.atRest(ctx, s, "empty") },
		func() error { return t.timed(ctx, s, "deploy", "1", t.deploying("1")) },
		func() error { return t.atRest(ctx, s, "at rest") },
		func() error { return t.underLoad(ctx, s, "replace", "2", t.deploying("2")) },
		func() error { return t.underLoad(ctx, s, "roll back", "1", t.system.rollBack) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) deathOfAHost(ctx context.Context, s *site) error {
	return t.lossOfAHost(ctx, s, "a host dies", func(host int) error {
		return errors.Join(s.Unplug(ctx, host, true), s.Vanish(ctx, host))
	})
}

// hangOfAHost stops all processes of a host. Its kernel still accepts their connections.
func (t *trial) hangOfAHost(ctx context.Context, s *site) error {
	return t.lossOfAHost(ctx, s, "a host hangs", func(host int) error {
		pids, err := s.Processes(ctx, host)
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGSTOP) // it may have ended
		}
		return err
	})
}

func (t *trial) lossOfAHost(ctx context.Context, s *site, work string, cause func(host int) error) error {
	if err := t.timed(ctx, s, "deploy on three", "1", t.deploying("1")); err != nil {
		return err
	}
	victim, err := t.system.follower(ctx)
	if err != nil {
		return err
	}
	if err := cause(victim); err != nil {
		return err
	}

	// A system cannot clear up while a part of it is stopped.
	err = t.underLoad(ctx, s, work, "1", func(context.Context) error { return nil })
	return errors.Join(err, s.Vanish(ctx, victim))
}

func (t *trial) deploying(version string) func(context.Context) error {
	return func(ctx context.Context) error { return t.system.deploy(ctx, version, t.count) }
}

// timed measures the time from the start of a command until all instances of a version serve, and no other does.
func (t *trial) timed(ctx context.Context, s *site, work, version string, command func(context.Context) error) error {
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return command(ctx) })
	err := s.awaitServing(ctx, version, t.count)
	took := time.Since(began)
	if err := errors.Join(group.Wait(), err); err != nil {
		return fmt.Errorf("%s: %w", work, err)
	}
	t.add(work, "time", took.Seconds(), "s")
	return nil
}

// aftermath is how long the load continues, because stopping the old instances can lose requests, too.
const aftermath = 7 * time.Second

func (t *trial) underLoad(
	ctx context.Context, s *site, work, version string, command func(context.Context) error,
) error {
	customers, err := load.Start(ctx, load.Config{
		Target: s.front, Streams: []load.Stream{{Kind: load.Fresh, Rate: 100, Path: "/"}},
	})
	if err != nil {
		return err
	}
	err = errors.Join(t.timed(ctx, s, work, version, command), retry.Pause(ctx, min(aftermath, t.rest)))
	result := customers.Stop()
	t.add(work, "requests", float64(len(result.Records)), "")
	t.add(work, "failed", float64(result.Failed()), "")
	return err
}

func (t *trial) atRest(ctx context.Context, s *site, work string) error {
	if err := t.awaitCalm(ctx, s); err != nil {
		return err
	}
	before, err := s.overhead(ctx)
	if err := errors.Join(err, retry.Pause(ctx, t.rest)); err != nil {
		return err
	}
	after, err := s.overhead(ctx)
	t.add(work, "memory", float64(after.Proportional)/(1<<20), "MiB")
	t.add(work, "anonymous", float64(after.Anonymous)/(1<<20), "MiB")
	t.add(work, "cpu", 100*float64(after.CPU-before.CPU)/float64(t.rest), "% of a core")
	return err
}

// awaitCalm waits until the work after a start or a deploy has ended, such as instar's scan for vulnerabilities.
// That takes two calm windows, because one does not show a process that begins and ends within it.
func (t *trial) awaitCalm(ctx context.Context, s *site) error {
	window, wasCalm := t.rest/2, false
	for deadline := time.Now().Add(5 * time.Minute); time.Now().Before(deadline); {
		before, err := s.overhead(ctx)
		if err := errors.Join(err, retry.Pause(ctx, window)); err != nil {
			return err
		}
		after, err := s.overhead(ctx)
		if err != nil {
			return err
		}

		used := after.CPU - before.CPU // negative if a busy process has ended
		isCalm := used >= 0 && used < window/2
		if isCalm && wasCalm {
			return nil
		}
		wasCalm = isCalm
	}
	return errors.New("it does not come to rest")
}
