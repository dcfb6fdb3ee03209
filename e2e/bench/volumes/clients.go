package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

// warmUp is how long the load runs before an operation. It makes pages dirty.
const warmUp = 1500 * time.Millisecond

// client returns a program of PostgreSQL that connects through the route.
func (db *database) client(ctx context.Context, name string, args ...string) *exec.Cmd {
	line, host := append([]string{filepath.Join(db.bin, name)}, args...), "127.0.0.1"
	if db.hosts != nil {
		line, host = db.hosts.WrapClient(line), db.hosts.Address(db.entry+1)
	}
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = []string{"PGHOST=" + host, "PGPORT=" + strconv.Itoa(db.port), "PGUSER=bench", "PGDATABASE=postgres"}
	return cmd
}

func (db *database) runClient(ctx context.Context, name string, args ...string) error {
	if out, err := db.client(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

func (db *database) runUntilSuccess(ctx context.Context, name string, args ...string) error {
	return waittest.Poll(ctx, time.Minute, "PostgreSQL answers", func() error { return db.runClient(ctx, name, args...) })
}

// fill replaces the tables of pgbench. The checkpoint keeps their writing out of the first round.
func (db *database) fill(ctx context.Context, scale int) error {
	if err := db.runClient(ctx, "pgbench", "--initialize", "--quiet", "--scale="+strconv.Itoa(scale)); err != nil {
		return err
	}
	return db.runClient(ctx, "psql", "--no-psqlrc", "--command=checkpoint")
}

// measureWait runs a command of instar under load. It returns how long clients wait, and how long the command takes.
func (db *database) measureWait(ctx context.Context, args ...string) (wait, took time.Duration, err error) {
	logs, err := os.MkdirTemp(db.dir, "pgbench-")
	if err != nil {
		return 0, 0, err
	}
	logging := []string{"--no-vacuum", "--log", "--log-prefix=" + filepath.Join(logs, "log")}
	loading, stop := context.WithCancel(ctx)
	var load sync.WaitGroup
	load.Go(func() { db.runLoad(loading, logging) })
	pause(ctx, warmUp)
	began := time.Now()
	err = db.instar(ctx, args...)
	took = time.Since(began)
	if err == nil {
		err = db.runUntilSuccess(ctx, "pgbench", append(logging, "--transactions=10")...)
	}
	stop()
	load.Wait()
	if err != nil {
		return 0, 0, err
	}
	wait, err = longestGap(logs, began)
	return wait, took, err
}

// runLoad runs pgbench until ctx ends. pgbench exits when it loses its connections, so it is started again.
func (db *database) runLoad(ctx context.Context, args []string) {
	for ctx.Err() == nil {
		cmd := db.client(ctx, "pgbench", slices.Concat(args, []string{"--client=4", "--time=300"})...)
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGALRM) } // its time is up: it writes its log
		cmd.WaitDelay = 10 * time.Second
		_ = cmd.Run() // the logs show whether it has worked
		pause(ctx, 20*time.Millisecond)
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// longestGap returns the longest time after began in which no transaction in the logs of pgbench has ended.
func longestGap(logs string, began time.Time) (time.Duration, error) {
	files, err := os.ReadDir(logs)
	if err != nil {
		return 0, err
	}
	var ends []time.Time
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(logs, file.Name()))
		if err != nil {
			return 0, err
		}
		for line := range strings.Lines(string(text)) {
			var ignored, seconds, micros int64 // client, transaction, latency and script come first
			if _, err := fmt.Sscan(line, &ignored, &ignored, &ignored, &ignored, &seconds, &micros); err != nil {
				return 0, fmt.Errorf("line %q in the log of pgbench: %w", line, err)
			}
			ends = append(ends, time.Unix(seconds, micros*1000))
		}
	}
	slices.SortFunc(ends, time.Time.Compare)
	first := slices.IndexFunc(ends, began.Before)
	if first <= 0 {
		return 0, errors.New("pgbench has not run both before and after the start of the command")
	}
	longest := ends[first].Sub(began)
	for i := first + 1; i < len(ends); i++ {
		longest = max(longest, ends[i].Sub(ends[i-1]))
	}
	return longest, nil
}
