package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/history"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// site is a cluster with one voter, n1.
type site struct {
	*bench
	name string
	dir  string
	n1   *node.Node
}

// prepare returns a stopped cluster with a history. It generates that unless an earlier run has.
func (b *bench) prepare(ctx context.Context, options history.Options) (*site, error) {
	s := &site{
		bench: b, name: fmt.Sprint(options.Records, " records"),
		dir: filepath.Join(b.dir, fmt.Sprint(options.Records, "-", options.Packed)),
	}
	complete := filepath.Join(s.dir, "complete")
	if _, err := os.Stat(complete); err == nil {
		return s, nil
	}
	if err := os.RemoveAll(s.dir); err != nil {
		return nil, err
	}

	err := s.withNode(ctx, "n1", func(n *node.Node) error {
		if _, err := n.API.ClusterInit(ctx, client.Write{}, ""); err != nil {
			return err
		}
		return n.AwaitReady(ctx)
	})
	if err != nil {
		return nil, err
	}

	began := time.Now()
	if err := history.Append(ctx, filepath.Join(s.dir, "n1"), options); err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "generated %s in %s\n", s.name, time.Since(began).Round(time.Second))
	return s, os.WriteFile(complete, nil, 0o600)
}

// withNode runs a node during work. It need not be a member yet.
func (s *site) withNode(ctx context.Context, name string, work func(*node.Node) error) error {
	dataDir := filepath.Join(s.dir, name)
	if err := writeConfig(dataDir+".hcl", name); err != nil {
		return err
	}
	// An earlier run may have had other builds of the drivers.
	if err := os.RemoveAll(filepath.Join(dataDir, "drivers.json")); err != nil {
		return err
	}
	n, err := node.New(node.Options{Bin: s.bin, DataDir: dataDir, Config: dataDir + ".hcl"})
	if err != nil {
		return err
	}
	if err := n.StartAgain(ctx); err != nil {
		return errors.Join(err, n.Teardown(ctx))
	}
	return errors.Join(work(n), n.Teardown(ctx))
}

// withEmptyNode is withNode for a node that is deleted afterwards.
func (s *site) withEmptyNode(ctx context.Context, work func(name string, n *node.Node) error) error {
	name := fmt.Sprintf("n%x", time.Now().UnixMilli())
	err := s.withNode(ctx, name, func(n *node.Node) error { return work(name, n) })
	return errors.Join(err, os.RemoveAll(filepath.Join(s.dir, name)))
}

func writeConfig(path, name string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	address, err := node.FreeAddress()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o711); err != nil {
		return err
	}
	return os.WriteFile(path, fmt.Appendf(nil, `node { name = %q }
cluster {
  name   = "age"
  listen = %q
}
compute "process" "local" {}
`, name, address), 0o600)
}

// release gives five services a new revision, and waits until it serves.
func (s *site) release(ctx context.Context) error {
	var text []byte
	for i := range 5 {
		text = fmt.Appendf(text, `service "s%d" {
  artifact { source = "/bin/sleep" }
  compute "process" { command = ["./sleep", "%d"] }
  health "command" {
    command     = ["./sleep", "0"]
    healthy_for = "1ms"
  }
  rollout { bake = "0s" }
}
`, i, time.Now().UnixMilli())
	}

	file := filepath.Join(s.dir, "services.hcl")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	return command(s.n1, "apply", "-yes", file)(ctx)
}

func command(n *node.Node, args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if out, err := n.CLI(ctx, args...); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	}
}

// awaitCheck waits for the end of the check that follows the start of n1.
func (s *site) awaitCheck(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	for !strings.Contains(s.n1.Log(1000), "the store is checked") {
		if err := retry.Pause(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("%w\n%s", err, s.n1.Log(20))
		}
	}
	return nil
}
