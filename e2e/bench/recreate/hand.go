package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
)

// byHand runs the program without instar and without a proxy.
type byHand struct {
	program *program
	dir     string
	address string
	process *exec.Cmd
}

func startByHand(ctx context.Context, artifact string, p *program) (*byHand, error) {
	dir, err := os.MkdirTemp("", "by-hand-")
	if err != nil {
		return nil, err
	}
	h := &byHand{program: p, dir: dir}
	h.address, err = node.FreeAddress()
	if err == nil {
		err = os.CopyFS(dir, os.DirFS(artifact))
	}
	if err == nil {
		err = os.Chmod(filepath.Join(dir, "hello"), 0o755) //nolint:gosec // it is a program
	}
	if err == nil {
		err = h.start()
	}
	if err == nil {
		err = h.answers(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, h.close())
	}
	return h, nil
}

func (h *byHand) start() error {
	_, port, _ := strings.Cut(h.address, ":")
	command := strings.Split(strings.ReplaceAll(strings.Join(h.program.command, "\n"), "PORT", port), "\n")
	h.process = exec.Command(command[0], command[1:]...)
	h.process.Dir, h.process.Env = h.dir, append(os.Environ(), "DATABASE="+database)
	return h.process.Start()
}

func (h *byHand) stop() error {
	if h.process == nil || h.process.Process == nil {
		return nil
	}
	if err := h.process.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	_ = h.process.Wait() // a signal has stopped it
	return nil
}

// answers waits for the first successful response.
func (h *byHand) answers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.address+h.program.path, nil)
		if err != nil {
			return err
		}
		if res, err := client.Do(req); err == nil {
			if err := res.Body.Close(); err != nil || res.StatusCode == http.StatusOK {
				return err
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s does not answer: %w", h.program.name, ctx.Err())
		}
	}
}

// replace implements subject. There is no response from the signal until the next process responds.
func (h *byHand) replace(ctx context.Context) (without time.Duration, requests, failed int, err error) {
	run, err := clients(ctx, h.address, h.program)
	if err != nil {
		return 0, 0, 0, err
	}
	defer run.Stop()
	if err := some(ctx, run); err != nil {
		return 0, 0, 0, err
	}
	began := time.Now()
	if err := errors.Join(h.stop(), h.start(), h.answers(ctx)); err != nil {
		return 0, 0, 0, err
	}
	without = time.Since(began)
	if err := some(ctx, run); err != nil {
		return 0, 0, 0, err
	}
	result := run.Stop()
	return without, len(result.Records), result.Failed(), nil
}

func (h *byHand) close() error { return errors.Join(h.stop(), os.RemoveAll(h.dir)) }
