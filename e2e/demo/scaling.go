package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/e2e/lib/load"
)

const (
	// forEach is the target of requests per second for each instance. The normal load is about 200.
	forEach = 100
	// twice is the factor for the additional customers, which triple the load.
	twice = 2
)

// followLoad triples the load and lowers it again, while the shop scales automatically.
func followLoad(ctx context.Context, s *stage) error {
	code, err := s.instar(ctx, "apply", "-yes", "examples/scaling/shop.hcl", "-var", "listen="+s.shop, "-var", "version=2",
		"-var", fmt.Sprint("requests=", forEach), "-var", "quiet=15s")
	if err == nil && code != 0 {
		err = fmt.Errorf("the rollout did not succeed: exit code %d", code)
	}
	if err != nil {
		return err
	}
	usual, err := s.awaitCount(ctx, "as many instances as are wanted", func(int) bool { return true })
	if err != nil {
		return err
	}
	more, err := load.Start(context.WithoutCancel(ctx), load.Config{
		Target: s.shop, RevisionHeader: load.ShopRevisionHeader, Streams: load.ShopStreams(twice),
	})
	if err != nil {
		return err
	}
	s.say("three times as many customers")
	if _, err = s.awaitCount(ctx, "more instances", func(n int) bool { return n > usual }); err == nil {
		err = s.must(ctx, "scale", "explain", "shop")
	}
	result := more.Stop()
	if err != nil {
		return err
	}
	for _, line := range result.Failures(20) {
		s.say("✘ %s", line)
	}
	if failed := result.Failed() + result.Lost; failed > 0 {
		return fmt.Errorf("%d of the %d additional requests failed", failed, len(result.Records))
	}
	s.say("%d more requests were answered, all of them well; the additional customers go", len(result.Records))
	_, err = s.awaitCount(ctx, "fewer instances again", func(n int) bool { return n <= usual })
	return err
}

// awaitCount waits until all desired instances serve and right accepts their number.
func (s *stage) awaitCount(ctx context.Context, what string, right func(n int) bool) (int, error) {
	last := -1
	for began := time.Now(); ; {
		view, err := s.service(ctx)
		var serving int
		if err == nil {
			active, failure := s.active(ctx)
			serving, err = len(active), failure
		}
		if err == nil && serving != last {
			s.say("%d instances", serving)
			last = serving
		}
		if err == nil && right(serving) && serving == view.Service.Count {
			return serving, nil
		}
		if time.Since(began) > patience {
			return serving, errors.Join(fmt.Errorf("%s: not within %s", what, patience), err)
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
			return serving, ctx.Err()
		}
	}
}
