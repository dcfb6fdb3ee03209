package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"
	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
)

const mib = 1 << 20

func (s *site) file(name string) string { return filepath.Join(s.dir, name) }

func (s *site) statePath() string { return s.file("n1/store/state.db") }

func (s *site) measure(ctx context.Context) error {
	defer func() { _ = os.Remove(s.file("snapshot")) }() // it is large
	err := s.withNode(ctx, "n1", func(n *node.Node) error {
		s.n1 = n
		for _, step := range []func(context.Context) error{
			n.AwaitReady, s.release, s.measureStarts, s.measureCommands, s.measureWholeReads, s.measureJoin,
		} {
			if err := step(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	err = s.withEmptyNode(ctx, func(_ string, n *node.Node) error {
		return s.clock(ctx, n, "restore", 1, command(n, "snapshot", "restore", "-yes", s.file("snapshot")))
	})
	if err != nil {
		return err
	}
	return s.measureSize()
}

// clock notes how long work takes, and the processor time of a node's instard, which other load changes less.
func (s *site) clock(
	ctx context.Context, n *node.Node, name string, rounds int, work func(context.Context) error,
) error {
	before, err := processorSeconds(n)
	if err != nil {
		return err
	}

	var times []float64
	for range rounds {
		began := time.Now()
		if err := work(ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		times = append(times, 1000*time.Since(began).Seconds())
	}
	s.add(name, s.name, "ms", times...)

	after, err := processorSeconds(n)
	s.add(name+": processor", s.name, "ms", 1000*(after-before)/float64(rounds))
	return err
}

func processorSeconds(n *node.Node) (float64, error) {
	daemon, err := procfs.NewProc(n.Pid())
	if err != nil {
		return 0, err
	}
	stat, err := daemon.Stat()
	return stat.CPUTime(), err
}

// measureStarts takes the time until the node is ready. At a cold start, the state file is not in the page cache.
func (s *site) measureStarts(ctx context.Context) error {
	for _, name := range []string{"cold start", "start"} {
		var times []float64
		for range s.rounds {
			if err := errors.Join(s.n1.Stop(ctx), os.Truncate(s.n1.LogPath(), 0)); err != nil {
				return err
			}
			if name == "cold start" {
				if err := evict(s.statePath()); err != nil {
					return err
				}
			}

			began := time.Now()
			if err := s.n1.Start(ctx); err != nil {
				return err
			}
			times = append(times, 1000*time.Since(began).Seconds())
		}
		s.add(name, s.name, "ms", times...)
	}
	return s.clock(ctx, s.n1, "check in the background", 1, s.awaitCheck)
}

func evict(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED), file.Close())
}

func (s *site) measureCommands(ctx context.Context) error {
	if err := s.clock(ctx, s.n1, "apply", s.rounds, s.release); err != nil {
		return err
	}
	if err := s.clock(ctx, s.n1, "status", 5*s.rounds, command(s.n1, "status")); err != nil {
		return err
	}
	if err := s.clock(ctx, s.n1, "audit list", 5*s.rounds, command(s.n1, "audit", "list")); err != nil {
		return err
	}

	daemon, err := procfs.NewProc(s.n1.Pid())
	if err != nil {
		return err
	}
	status, err := daemon.NewStatus()
	s.add("private memory", s.name, "MiB", float64(status.RssAnon)/mib)
	return err
}

func (s *site) measureWholeReads(ctx context.Context) error {
	err := s.clock(ctx, s.n1, "report", 1,
		command(s.n1, "report", "create", "-framework", "soc2", "-from", "2020-01-01", "-o", "json"))
	if err != nil {
		return err
	}
	return s.clock(ctx, s.n1, "snapshot file", 1, command(s.n1, "snapshot", "save", s.file("snapshot")))
}

// measureJoin takes the time until a new worker is ready. It gets the same state as a voter.
func (s *site) measureJoin(ctx context.Context) error {
	token, err := s.n1.API.CreateJoinToken(ctx, client.Write{}, core.JoinTokenRequest{Role: core.RoleWorker, Uses: 1})
	if err != nil {
		return err
	}

	var joined string
	err = s.withEmptyNode(ctx, func(name string, n *node.Node) error {
		joined = name
		return s.clock(ctx, n, "join", 1, func(ctx context.Context) error { return n.Join(ctx, token.Text) })
	})
	if err != nil {
		return err
	}
	_, err = s.n1.API.RemoveMember(ctx, client.Write{}, joined, true)
	return err
}

func (s *site) measureSize() error {
	total := int64(0)
	err := filepath.Walk(filepath.Dir(s.statePath()), func(_ string, info os.FileInfo, err error) error {
		if err == nil {
			total += info.Size()
		}
		return err
	})
	if err != nil {
		return err
	}
	s.add("store on disk", s.name, "MiB", float64(total)/mib)

	db, err := bolt.Open(s.statePath(), 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	err = db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
			stats := bucket.Stats()
			s.add("store: bucket "+string(name), s.name, "MiB", float64(stats.BranchAlloc+stats.LeafAlloc)/mib)
			return nil
		})
	})
	return errors.Join(err, db.Close())
}
