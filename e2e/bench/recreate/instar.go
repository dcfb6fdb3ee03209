package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/node"
)

// instar is a real instard with its proxy.
type instar struct {
	dir  string
	node *node.Node
}

func startInstar(ctx context.Context, dir string) (*instar, error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	n, err := node.Start(ctx, node.Options{Bin: filepath.Join(repository, "build/bin"), DataDir: filepath.Join(dir, "d")})
	i := &instar{dir: dir, node: n}
	if err != nil {
		return nil, errors.Join(err, i.close())
	}
	return i, nil
}

func (i *instar) close() error {
	if i.node == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	return i.node.Teardown(ctx)
}

// service runs the program as a service with instances = "single".
type service struct {
	*instar
	program *program
	address string // of its route
	file    string
	version int
}

func (i *instar) deploy(ctx context.Context, artifact string, p *program) (*service, error) {
	address, err := node.FreeAddress()
	if err != nil {
		return nil, err
	}
	s := &service{instar: i, program: p, address: address, file: filepath.Join(i.dir, p.name+".hcl")}
	command := strings.ReplaceAll(fmt.Sprintf("%q", p.command), `" "`, `", "`)
	text := fmt.Sprintf(`variable "version" {}
service %q {
  instances = "single"
  artifact { source = %q }
  compute "process" { command = %s }
  port "http" {}
  env = {
    VERSION  = var.version
    DATABASE = %q
  }
  volume "data" { path = "data" }
  health "http" { path = %q }
  route %q { listen = %q }
  rollout { bake = "0s" }
}`, p.name, artifact, strings.ReplaceAll(command, "PORT", "${port.http}"), database, p.path, p.name, address)
	if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
		return nil, err
	}
	err = s.apply(ctx)
	return s, err
}

// apply deploys the next revision and returns when only that serves.
func (s *service) apply(ctx context.Context) error {
	s.version++
	if out, err := s.node.CLI(ctx, "apply", "-yes", s.file, "-var", fmt.Sprintf("version=%d", s.version)); err != nil {
		return fmt.Errorf("apply: %w\n%s", err, out)
	}
	return nil
}

// replace implements subject. The longest wait is that of a request that arrives just after the old instance has
// stopped.
func (s *service) replace(ctx context.Context) (without time.Duration, requests, failed int, err error) {
	run, err := clients(ctx, s.address, s.program)
	if err != nil {
		return 0, 0, 0, err
	}
	defer run.Stop()
	if err := some(ctx, run); err != nil {
		return 0, 0, 0, err
	}
	if err := s.apply(ctx); err != nil {
		return 0, 0, 0, err
	}
	if err := some(ctx, run); err != nil {
		return 0, 0, 0, err
	}
	result := run.Stop()
	return result.Percentile(1), len(result.Records), result.Failed(), nil
}

// some waits until 100 more requests have ended.
func some(ctx context.Context, run *load.Run) error {
	begun, _ := run.Count()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		if now, _ := run.Count(); now >= begun+100 {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
