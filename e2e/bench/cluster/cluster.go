package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	testnode "github.com/instarhq/instar/e2e/lib/node"
)

// Nodes are the names of a cluster's nodes.
var Nodes = []string{"n1", "n2", "n3"}

// Writer writes to a node of a cluster over its own connections.
type Writer interface {
	// Write commits a value under a key. Each caller uses its own key.
	Write(ctx context.Context, key string) error
	Close() error
}

// Cluster is a cluster of three processes.
type Cluster interface {
	// Writer opens connections to a node.
	Writer(ctx context.Context, node string) (Writer, error)
	// Leader returns the leader, or an error if there is none.
	Leader(ctx context.Context) (string, error)
	// Level reports whether all nodes are up to date.
	Level(ctx context.Context) bool
	// Kill kills the process of a node. Start starts it again with the same files.
	Kill(node string) error
	Start(node string) error
	Close() error
}

// ValueBytes is the size of the written values.
const ValueBytes = 1024

// processes is the common part of both kinds of clusters.
type processes struct {
	dir     string
	command func(node string) *exec.Cmd
	running map[string]*exec.Cmd
}

func (p *processes) dirOf(node string) string { return filepath.Join(p.dir, node) }

// Start implements Cluster.
func (p *processes) Start(node string) error {
	child := p.command(node)
	log, err := os.OpenFile(p.dirOf(node)+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // the child has its own copy
	child.Stdout, child.Stderr = log, log
	if err := child.Start(); err != nil {
		return fmt.Errorf("start %s: %w", node, err)
	}
	p.running[node] = child
	return nil
}

// Kill implements Cluster.
func (p *processes) Kill(node string) error {
	child := p.running[node]
	delete(p.running, node)
	if child == nil {
		return nil
	}
	if err := child.Process.Kill(); err != nil {
		return err
	}
	_ = child.Wait() // killed
	return nil
}

func (p *processes) killAll() error {
	var errs []error
	for _, node := range Nodes {
		errs = append(errs, p.Kill(node))
	}
	return errors.Join(errs...)
}

// freeAddresses returns a free address for each node. The kernel does not choose their ports, because it could give
// them to an outgoing connection, or return them again, before the node listens.
func freeAddresses() (addresses map[string]string, err error) {
	addresses = map[string]string{}
	for _, name := range Nodes {
		addresses[name], err = testnode.FreeAddress()
		if err != nil {
			return nil, err
		}
	}
	return addresses, nil
}

// Logs returns the logs of the nodes with files in dir, for the end of an error message.
func Logs(dir string) string {
	var all strings.Builder
	for _, name := range Nodes {
		if text, err := os.ReadFile(filepath.Join(dir, name+".log")); err == nil && len(text) > 0 {
			fmt.Fprintf(&all, "\nlog of %s:\n%s", name, text)
		}
	}
	return all.String()
}

// prepare creates the certificates of a cluster and of the load.
func prepare(dir string) error {
	a, err := newAuthority(dir)
	if err != nil {
		return err
	}
	for _, name := range append([]string{clientName}, Nodes...) {
		if err := errors.Join(a.issue(name), os.MkdirAll(filepath.Join(dir, name), 0o700)); err != nil {
			return err
		}
	}
	return nil
}

// patience is the time limit for a cluster to become ready.
const patience = time.Minute

// awaitReady waits until a cluster has a leader that accepts writes, and all nodes follow.
func awaitReady(ctx context.Context, c Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if c.Level(ctx) && acceptsWrites(ctx, c) { // in this order, because followers apply a write later
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.New("the cluster has not become ready")
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// acceptsWrites tries a write. To be elected is not enough: a new leader of instar first compares its log with those of
// its voters, and the load, unlike a daemon, does not repeat a refused write.
func acceptsWrites(ctx context.Context, c Cluster) bool {
	leader, err := c.Leader(ctx)
	if err != nil {
		return false
	}
	w, err := c.Writer(ctx, leader)
	if err != nil {
		return false
	}
	return errors.Join(w.Write(ctx, "ready"), w.Close()) == nil
}

// AwaitLevel waits until all nodes are up to date.
func AwaitLevel(ctx context.Context, c Cluster) error { return awaitReady(ctx, c) }
