// Command run is the program of `make simulate`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/simulate"
)

func main() {
	s := &simulate.Search{Config: simulate.Config{Out: os.Stdout}}
	flag.StringVar(&s.Bin, "bin", "build/bin", "folder with the binaries")
	flag.StringVar(&s.Witness, "witness", "build/witness", "folder with the program witness")
	flag.StringVar(&s.Findings, "findings", "build/simulate", "folder for the histories that fail, and their logs")
	flag.Uint64Var(&s.Seed, "seed", 0, "of the first history; 0: a random one")
	flag.DurationVar(&s.Duration, "duration", time.Minute, "for how long new histories begin")
	flag.IntVar(&s.Jobs, "jobs", runtime.NumCPU(), "histories at once")
	flag.DurationVar(&s.ShrinkFor, "shrink", 3*time.Minute, "for how long a failure is shrunk")
	flag.DurationVar(&s.Patience, "patience", 0, "in which a cluster must come to rest (default 2m)")
	flag.BoolVar(&s.Released, "released", false, "draw only what releases from level 7 on have, for -bin")
	flag.BoolVar(&s.BadDays, "bad-days", false, "play only the odd seeds, which lose nodes, disks and sites")
	replay := flag.String("replay", "", "play the history in this file instead")
	source := flag.String("source", "", "the repository of -bin; with it, instard is built with a clock that can be set")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, s, *replay, *source)
	stop()
	if err != nil && !errors.Is(err, simulate.ErrFound) {
		fmt.Fprintln(os.Stderr, "simulate:", err)
	}
	if err != nil {
		os.Exit(1)
	}
}

func run(ctx context.Context, s *simulate.Search, replay, source string) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("it needs root, because each node has a network of its own")
	}
	if s.Jobs < 1 {
		return errors.New("-jobs must be at least 1")
	}
	if s.Seed == 0 {
		s.Seed = rand.Uint64N(1e9)
	}
	s.Bin, err = filepath.Abs(s.Bin)
	if err != nil {
		return err
	}

	if source != "" && clock.Supported() {
		s.Bin, err = buildWithClock(ctx, source, s.Bin)
		if err != nil {
			return err
		}
	}

	if replay == "" {
		return s.Run(ctx)
	}
	h, err := simulate.Load(replay)
	if err != nil {
		return err
	}
	outcome, err := simulate.Play(ctx, s.Config, h)
	fmt.Print(outcome.Logs)
	return err
}

// buildWithClock returns a folder beside bin, whose instard has a clock that can be set.
func buildWithClock(ctx context.Context, source, bin string) (string, error) {
	out := bin + "-with-clock"
	if err := os.RemoveAll(out); err != nil {
		return "", err
	}
	return out, clock.Build(ctx, source, node.Variant{Bin: bin, Out: out})
}
