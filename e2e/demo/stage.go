package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/node"
)

// stage is a cluster of three nodes with a shop, and the customers of the shop.
type stage struct {
	repository string
	dir        string // contains all files; removed at the end
	project    string // where the operator types; empty: in the repository
	cluster    *node.Cluster
	node       *node.Node // the node that the operator uses
	shop       string     // the address for customers
	customers  *load.Run
	began      time.Time
	processor  processor // counters at the start

	quiet     []load.Window // times without other activity than the load
	asked     time.Time     // the time of the rollback command
	restarted int           // instances that stopped when the daemon restarted
}

func open(ctx context.Context, bin string, config func(node int) string) (*stage, error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	bin, err = filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	dir, err := node.TempDir()
	if err != nil {
		return nil, err
	}
	s := &stage{repository: repository, dir: dir, began: time.Now(), processor: readProcessor()}
	s.shop, err = node.FreeAddress()
	if err == nil {
		s.cluster, err = node.StartCluster(ctx, node.ClusterOptions{Bin: bin, Dir: dir, Voters: 3, NodeConfig: config})
	}
	if err != nil {
		return nil, s.close(err)
	}
	s.node = s.cluster.Nodes[front]
	return s, nil
}

// front is the index of the node with the proxy. All nodes run on the same machine here, so only one can listen on
// the address. On separate machines, each node has a proxy.
const front = 0

// targets returns the configuration of node i. Each node has its own ranges of ports and users, because all run on
// the same machine.
func targets(i int) string {
	config := fmt.Sprintf("compute \"process\" \"local\" {\n  port_range = \"2%d000-2%d999\"\n"+
		"  uid_range  = \"2031%d00000-2031%d09999\"\n}\n", i, i, i, i)
	if i == front+1 {
		config += "traffic \"proxy\" \"local\" {}\n"
	}
	return config
}

// close cleans up, also after an interrupt. If something failed, it keeps the log of the daemon.
func (s *stage) close(err error) error {
	if s.customers != nil {
		s.customers.Stop()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if s.cluster != nil {
		if err != nil {
			for i, n := range s.cluster.Nodes {
				fmt.Fprintf(os.Stderr, "demo: the end of the log of %s:\n%s\n", s.cluster.Names[i], n.Log(25))
			}
		}
		err = errors.Join(err, s.cluster.Teardown(ctx))
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

// title prints the title of a scene.
func (s *stage) title(n int, text string) { fmt.Printf("\n%d. %s\n", n, text) }

// say prints a line with the time since the start.
func (s *stage) say(format string, args ...any) {
	fmt.Printf("%6.1fs  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// watch waits while the load runs, and fails early if requests fail.
func (s *stage) watch(ctx context.Context, d time.Duration, quiet bool) error {
	from := time.Now()
	select {
	case <-time.After(d):
	case <-ctx.Done():
		return ctx.Err()
	}
	if quiet {
		s.quiet = append(s.quiet, load.Window{From: from, To: time.Now()})
	}
	requests, failed := s.customers.Count()
	s.say("%d requests so far, %d failed", requests, failed)
	return nil
}
