package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore"
)

// writers is the number of clients that commit as fast as they can.
const writers = 16

// measureCommits counts the commits of a store in this process. Each round has a fresh copy of an unpacked one.
func (b *bench) measureCommits(ctx context.Context, original, scratch string) error {
	phases := []struct {
		name  string
		begin func(context.Context, *raftstore.Store) error
		rates []float64
	}{
		{name: "during a check", begin: func(context.Context, *raftstore.Store) error { return nil }}, // each start has one
		{name: "at rest", begin: finishCheck},
		{name: "during a packing", begin: beginPacking},
	}

	dir := filepath.Join(scratch, "commits")
	for range b.rounds {
		if err := os.CopyFS(dir, os.DirFS(original)); err != nil {
			return err
		}
		unix.Sync() // otherwise the first flush writes the whole copy
		store, err := raftstore.Open(ctx, raftstore.Config{Dir: dir, Node: "n1"})
		if err != nil {
			return err
		}

		for i, phase := range phases {
			if err := phase.begin(ctx, store); err != nil {
				return errors.Join(err, store.Close())
			}
			rate, err := commitRate(ctx, store, b.load)
			if err != nil {
				return errors.Join(err, store.Close())
			}
			phases[i].rates = append(phases[i].rates, rate)
		}
		if err := errors.Join(store.Close(), os.RemoveAll(dir)); err != nil {
			return err
		}
	}

	for _, phase := range phases {
		b.add("commits", phase.name, "1/s", phase.rates...)
	}
	return nil
}

// finishCheck returns when the background check has ended, because a repair waits for it.
func finishCheck(ctx context.Context, store *raftstore.Store) error {
	result, err := store.Repair(ctx, nil)
	if result.Found.Text != "" {
		return errors.New(result.Found.Text)
	}
	return err
}

func beginPacking(ctx context.Context, store *raftstore.Store) error {
	asked := make(chan struct{})
	store.PackIf(sync.OnceValue(func() error {
		close(asked)
		return nil
	}))
	select {
	case <-asked:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func commitRate(ctx context.Context, store *raftstore.Store, load time.Duration) (float64, error) {
	began, first := time.Now(), store.Seq()
	value := []byte(`"` + strings.Repeat("x", 500) + `"`)
	var group errgroup.Group
	for i := range writers {
		txn := core.Txn{
			Meta: core.Meta{Principal: "bench", Verb: "bench.write"},
			Ops:  []core.Op{{Kind: core.KindConfig, ID: fmt.Sprint(i), Value: value, IfSeq: core.AnySeq}},
		}
		group.Go(func() (err error) {
			for err == nil && time.Since(began) < load {
				_, err = store.Propose(ctx, txn)
			}
			return err
		})
	}
	err := group.Wait()
	return float64(store.Seq()-first) / time.Since(began).Seconds(), err
}
