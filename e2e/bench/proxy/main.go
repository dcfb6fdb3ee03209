// Command proxy compares the traffic driver "proxy" with HAProxy, nginx, Caddy and Traefik. It measures requests per
// second and the 99th percentile of the latency, with the same backend on the same cores, one after the other. The load
// is 64 concurrent requests. All but nginx are also compared with TLS, with HTTP/2, through a second node, and with
// these three combined.
//
// It prints a table and writes build/bench-proxy.json. Each value is the median of the rounds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

func main() {
	options := options{}
	flag.DurationVar(&options.duration, "duration", 4*time.Second, "of one measurement")
	flag.IntVar(&options.rounds, "rounds", 3, "measurements of which the median counts")
	flag.IntVar(&options.connections, "connections", 64, "kept-alive connections")
	report.ParseFlags("-rounds 1 -duration 500ms -connections 4")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, options); err != nil {
		fmt.Fprintln(os.Stderr, "bench-proxy:", err)
		os.Exit(1)
	}
}

type options struct {
	duration    time.Duration
	rounds      int
	connections int
}

func run(ctx context.Context, o options) (err error) {
	if err := needPrograms(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "bench-proxy-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	// If root starts nginx, its workers run as another user.
	if err := os.Chmod(dir, 0o755); err != nil {
		return err
	}
	servers, err := startAll(ctx, dir)
	defer func() {
		for _, s := range servers {
			err = errors.Join(err, s.stop())
		}
	}()
	if err != nil {
		return err
	}
	rows, err := measureAll(ctx, o, servers)
	if err != nil {
		return err
	}
	return report.Write(os.Stdout, "proxy", rows)
}

// programs maps the programs of the benchmark to their Debian packages.
var programs = map[string]string{
	"haproxy": "haproxy", "nginx": "nginx-light", "caddy": "caddy", "wrk": "wrk", "h2load": "nghttp2-client",
	"go": "golang",
}

func needPrograms() error {
	var missing []string
	for program, debian := range programs {
		if _, err := find(program); err != nil {
			missing = append(missing, debian)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("something to compare with is missing: apt-get install --no-install-recommends %s",
		strings.Join(missing, " "))
}

// find searches for a program, also in directories that are not in the PATH of normal users.
func find(program string) (string, error) {
	if path, err := exec.LookPath(program); err == nil {
		return path, nil
	}
	return exec.LookPath("/usr/sbin/" + program)
}
