package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/e2e/bench/process"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const frontPort = "8080"

// site is a set of hosts, as their customers and their owner see them.
type site struct {
	*lab.Lab
	hosts      int
	dir, build string
	front      string // an address of the loopback interface that leads to the proxy of host 1
}

func newSite(ctx context.Context, hosts int) (*site, error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	s := &site{hosts: hosts, build: filepath.Join(repository, "build")}
	s.Lab, err = lab.New(ctx, hosts)
	if err != nil {
		return nil, err
	}
	s.dir, err = node.TempDir()
	if err == nil {
		s.front, err = s.Forward(ctx, 1, s.Address(1)+":"+frontPort)
	}
	if err != nil {
		return nil, errors.Join(err, s.close(ctx))
	}
	return s, nil
}

func (s *site) close(ctx context.Context) (err error) {
	for i := 1; i <= s.hosts; i++ {
		err = errors.Join(err, s.Vanish(ctx, i))
	}
	return errors.Join(err, s.Close(), os.RemoveAll(s.dir))
}

func (s *site) shop(version string) string { return filepath.Join(s.build, "shop", version, "shop") }

// overhead returns what all processes of host 1 use, except the shops.
func (s *site) overhead(ctx context.Context) (process.Total, error) {
	all, err := s.Processes(ctx, 1)
	shops, shopsErr := s.ProcessesOf(ctx, 1, "shop")
	others := slices.DeleteFunc(all, func(pid int) bool { return slices.Contains(shops, pid) })
	return process.Sum(others), errors.Join(err, shopsErr)
}

// awaitServing returns when count instances of a version have answered, with no failure or other version in between.
// That needs two turns of a round robin, because old instances may follow all new ones.
func (s *site) awaitServing(ctx context.Context, version string, count int) error {
	customer := &http.Client{Timeout: time.Second, Transport: &http.Transport{}}
	defer customer.CloseIdleConnections()
	for seen, streak := map[string]bool{}, 0; len(seen) < count || streak < 2*count; streak++ {
		pause := time.Millisecond
		if answer := s.ask(ctx, customer); answer.Get("Shop-Version") == version {
			seen[answer.Get("Shop-Instance")] = true
		} else {
			clear(seen)
			streak, pause = -1, 20*time.Millisecond
		}
		if err := retry.Pause(ctx, pause); err != nil {
			return fmt.Errorf("%d of %d instances of version %s answer: %w", len(seen), count, version, err)
		}
	}
	return nil
}

// ask returns the header of an answer, or nil.
func (s *site) ask(ctx context.Context, customer *http.Client) http.Header {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.front, nil) // the URL is valid
	response, err := customer.Do(request)
	if err != nil {
		return nil
	}
	_, _ = io.Copy(io.Discard, response.Body)
	_ = response.Body.Close()
	return response.Header
}
