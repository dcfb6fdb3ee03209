package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
)

// Requests per second. Before the step, one instance is sufficient; after it, four are necessary.
const (
	before, after = 15, 60
	most          = 4
	each          = 20
)

// stage is an instard with a service that scales automatically, and its customers.
type stage struct {
	dir     string
	hello   string // the program of the service
	node    *node.Node
	address string

	mu    sync.Mutex
	rate  int
	first map[string]time.Time // the first response of each instance
	fails []error
}

// react measures the time from an increase of the load to the first response of a new instance, and its parts, with
// real binaries. The rounds start at different times of a tick. For comparison, it also measures how long the program
// alone needs from its start to the first response.
func react(ctx context.Context, rounds int) (rows []report.Row, err error) {
	s := &stage{rate: before, first: map[string]time.Time{}}
	s.dir, err = node.TempDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	sending, stop := context.WithCancel(ctx)
	var customers sync.WaitGroup
	customers.Go(func() { s.send(sending) })
	defer customers.Wait()
	defer stop()

	parts := map[string][]float64{}
	for round := range rounds {
		bare, err := s.bare(ctx)
		if err != nil {
			return nil, err
		}
		parts["bare start"] = append(parts["bare start"], bare.Seconds())
		if err := s.rest(ctx, time.Duration(round)*scale.Tick/time.Duration(rounds)); err != nil {
			return nil, err
		}
		took, err := s.step(ctx)
		if err != nil {
			return nil, fmt.Errorf("round %d: %w", round+1, err)
		}
		for part, t := range took {
			parts[part] = append(parts[part], t.Seconds())
		}
	}
	name := fmt.Sprintf("load step, %d rounds", rounds)
	for _, part := range []string{"measured", "decided", "started", "verified", "in traffic", "all"} {
		rows = append(rows, report.Row{
			Case: name, Subject: "instar", Metric: part, Value: report.Median(parts[part]), Unit: "s",
		})
	}
	return append(rows, report.Row{
		Case: name, Subject: "the program by itself", Metric: "all", Value: report.Median(parts["bare start"]), Unit: "s",
	}), nil
}

func (s *stage) open(ctx context.Context) error {
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	artifact := filepath.Join(s.dir, "hello")
	s.hello = filepath.Join(artifact, "hello")
	if err := node.BuildPackage(ctx, repository, "./examples/hello", s.hello); err != nil {
		return err
	}
	s.address, err = node.FreeAddress()
	if err != nil {
		return err
	}
	s.node, err = node.Start(ctx, node.Options{
		Bin: filepath.Join(repository, "build/bin"), DataDir: filepath.Join(s.dir, "d"),
	})
	if err != nil {
		return err
	}
	file := filepath.Join(s.dir, "hello.hcl")
	text := fmt.Sprintf(`service "hello" {
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/"
    healthy_for = "100ms"
  }
  route "hello" { listen = %q }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
  scale {
    min = 1
    max = %d
    target "requests" { value = %d }
    in { window = "0s" }
  }
}`, artifact, s.address, most, each)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if out, err := s.node.CLI(ctx, "apply", "-yes", file); err != nil {
		return fmt.Errorf("apply: %w\n%s", err, out)
	}
	return nil
}

func (s *stage) close() error {
	var err error
	if s.node != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		err = s.node.Teardown(ctx)
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

// bare returns how long the program needs from its start to the first response.
func (s *stage) bare(ctx context.Context) (time.Duration, error) {
	address, err := node.FreeAddress()
	if err != nil {
		return 0, err
	}
	program := exec.CommandContext(ctx, s.hello, address)
	begun := time.Now()
	if err := program.Start(); err != nil {
		return 0, err
	}
	defer func() {
		_ = program.Process.Kill()
		_ = program.Wait() // it was killed
	}()
	for ctx.Err() == nil {
		if _, err := visit(ctx, http.DefaultClient, address); err == nil {
			return time.Since(begun), nil
		}
		<-time.After(time.Millisecond)
	}
	return 0, ctx.Err()
}

// visit sends a request and returns the instance that has answered.
func visit(ctx context.Context, client *http.Client, address string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/", nil)
	if err != nil {
		return "", err
	}
	answer, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = answer.Body.Close() }() // has been read completely
	body, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, body)
	}
	_, instance, _ := strings.Cut(string(body), " from ")
	instance, _, _ = strings.Cut(instance, ",")
	return instance, err
}

// send sends requests at the current rate until ctx ends.
func (s *stage) send(ctx context.Context) {
	var visits sync.WaitGroup
	defer visits.Wait()
	next := time.Now()
	for ctx.Err() == nil {
		visits.Go(func() {
			instance, err := visit(ctx, http.DefaultClient, s.address)
			s.mu.Lock()
			defer s.mu.Unlock()
			if err != nil && ctx.Err() == nil {
				s.fails = append(s.fails, err)
			} else if s.first[instance].IsZero() {
				s.first[instance] = time.Now()
			}
		})
		s.mu.Lock()
		next = next.Add(time.Second / time.Duration(s.rate))
		s.mu.Unlock()
		<-time.After(time.Until(next))
	}
}

func (s *stage) set(rate int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rate = rate
}

// rest waits until there is one instance, then for a tick, and then for the given part of the next tick.
func (s *stage) rest(ctx context.Context, phase time.Duration) error {
	s.set(before)
	for since := time.Now(); time.Since(since) < scale.Tick; <-time.After(100 * time.Millisecond) {
		view, err := s.node.API.Service(ctx, "hello", 0)
		if err != nil {
			return err
		}
		if view.Service.Count != 1 || view.Healthy != 1 {
			since = time.Now()
		}
	}
	<-time.After(time.Until(time.Now().Truncate(scale.Tick).Add(scale.Tick + phase)))
	return nil
}

// step increases the load and waits until a new instance responds.
func (s *stage) step(ctx context.Context) (map[string]time.Duration, error) {
	health, err := s.node.API.Health(ctx)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	known := len(s.first)
	begun := time.Now()
	s.rate = after
	s.mu.Unlock()
	for limit := begun.Add(5 * time.Minute); ; <-time.After(5 * time.Millisecond) {
		s.mu.Lock()
		answered, fails := len(s.first) > known, errors.Join(s.fails...)
		s.mu.Unlock()
		switch {
		case fails != nil:
			return nil, fails
		case answered:
			return s.parts(ctx, health.Seq, begun)
		case time.Now().After(limit):
			return nil, errors.New("no new instance has answered")
		}
	}
}

// parts divides the time into steps, based on the log entries of the instance that responded first.
func (s *stage) parts(ctx context.Context, seq uint64, begun time.Time) (map[string]time.Duration, error) {
	records, err := judge.Read(ctx, s.node.API)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	instance, answered := "", time.Time{}
	for id, at := range s.first {
		if at.After(begun) && (answered.IsZero() || at.Before(answered)) {
			instance, answered = id, at
		}
	}
	var measured, decided, started, verified time.Time
	for _, record := range records[seq:] {
		at := record.Txn.Meta.Time
		for i := range record.Txn.Ops {
			op := &record.Txn.Ops[i]
			if d, ok := state.Decisions.Decode(op); ok && decided.IsZero() && d.To > d.From {
				measured, decided = d.At, at
			}
			if status, ok := state.InstanceStatuses.Decode(op); ok && status.ID == instance {
				if started.IsZero() && status.Phase == core.InstanceRunning {
					started = at
				}
				if verified.IsZero() && status.Healthy {
					verified = at
				}
			}
		}
	}
	if measured.IsZero() || started.IsZero() || verified.IsZero() {
		return nil, fmt.Errorf("the log does not tell how instance %s came to be", instance)
	}
	return map[string]time.Duration{
		"measured": measured.Sub(begun), "decided": decided.Sub(measured), "started": started.Sub(decided),
		"verified": verified.Sub(started), "in traffic": answered.Sub(verified), "all": answered.Sub(begun),
	}, nil
}
