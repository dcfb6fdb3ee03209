// Command recreate measures how long requests wait when a program that must run once is replaced by a new version:
// run `make bench-recreate`. For comparison, it stops and starts the same program manually, on the same machine and
// under the same load, in turn.
//
// That is also how Kamal replaces an accessory (`kamal accessory reboot`): it stops the old container and starts the
// new one, without a proxy between clients and program. The benchmark uses processes, which start faster than
// containers, and counts the failed requests.
//
// One program starts immediately, so its result is the time that instar adds. The others are Prometheus with a
// volume, and Django.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/node"
)

// program is a program that must run once.
type program struct {
	name    string
	command []string // PORT is replaced by its port
	path    string   // returns 200 when the program serves
}

var programs = []program{
	{"starts-at-once", []string{"./hello", "127.0.0.1:PORT"}, "/"},
	{
		"prometheus", []string{
			"/usr/bin/prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
			"--web.listen-address=127.0.0.1:PORT",
		}, "/-/ready",
	},
	{"django", []string{"/usr/bin/gunicorn", "notes.wsgi", "--bind", "127.0.0.1:PORT", "--workers", "2"}, "/healthz"},
}

// database is the connection string of the Django application. The requested path does not use the database.
const database = "dbname=notes"

func main() {
	rounds := flag.Int("rounds", 9, "replacements of each kind; the medians count")
	report.ParseFlags("-rounds 1")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *rounds); err != nil {
		fmt.Fprintln(os.Stderr, "bench-recreate:", err)
		os.Exit(1)
	}
}

// subject replaces the program once while clients send requests, and returns how long they got no response.
type subject interface {
	replace(ctx context.Context) (without time.Duration, requests, failed int, err error)
}

func run(ctx context.Context, rounds int) (err error) {
	dir, err := node.TempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	artifact, err := makeArtifact(ctx, dir)
	if err != nil {
		return err
	}
	instard, err := startInstar(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, instard.close()) }()
	var rows []report.Row
	lost := 0
	for i := range programs {
		ofInstar, failed, err := compare(ctx, instard, artifact, &programs[i], rounds)
		if err != nil {
			return fmt.Errorf("%s: %w", programs[i].name, err)
		}
		rows, lost = append(rows, ofInstar...), lost+failed
	}
	if err := report.Write(os.Stdout, "recreate", rows); err != nil {
		return err
	}
	if lost > 0 {
		return fmt.Errorf("%d requests through instar have failed", lost)
	}
	return nil
}

// makeArtifact creates the folder in which the programs run.
func makeArtifact(ctx context.Context, dir string) (string, error) {
	repository, err := node.Repository()
	if err != nil {
		return "", err
	}
	artifact := filepath.Join(dir, "artifact")
	if err := node.BuildPackage(ctx, repository, "./examples/hello", filepath.Join(artifact, "hello")); err != nil {
		return "", err
	}
	if err := os.CopyFS(artifact, os.DirFS(filepath.Join(repository, "examples/django/site"))); err != nil {
		return "", err
	}
	// instances run as other users
	return artifact, os.WriteFile(filepath.Join(artifact, "prometheus.yml"), []byte("scrape_configs: []\n"), 0o644)
}

func compare(
	ctx context.Context, instard *instar, artifact string, p *program, rounds int,
) (rows []report.Row, failedAtInstar int, err error) {
	byHand, err := startByHand(ctx, artifact, p)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, byHand.close()) }()
	service, err := instard.deploy(ctx, artifact, p)
	if err != nil {
		return nil, 0, err
	}
	names := []string{"by hand, as Kamal does", "instar"}
	waits, lost := make([][]float64, len(names)), make([][]float64, len(names))
	for round := range rounds {
		for i, s := range []subject{byHand, service} {
			without, requests, failed, err := s.replace(ctx)
			if err != nil {
				return nil, 0, fmt.Errorf("%s, round %d: %w", names[i], round+1, err)
			}
			waits[i], lost[i] = append(waits[i], without.Seconds()), append(lost[i], float64(failed))
			fmt.Fprintf(os.Stderr, "%s round %d: %s: %s without an answer, %d of %d requests failed\n",
				p.name, round+1, names[i], without.Round(time.Millisecond), failed, requests)
			if s == service {
				failedAtInstar += failed
			}
		}
	}
	for i, name := range names {
		median := report.Median(waits[i])
		rows = append(rows,
			report.Row{Case: p.name, Subject: name, Metric: "without an answer", Value: median, Unit: "s"},
			report.Row{Case: p.name, Subject: name, Metric: "to by hand", Value: median / report.Median(waits[0]), Unit: "×"},
			report.Row{Case: p.name, Subject: name, Metric: "requests lost", Value: report.Median(lost[i])})
	}
	return rows, failedAtInstar, nil
}

// clients send 200 requests per second to an address, on new and on keep-alive connections.
func clients(ctx context.Context, address string, p *program) (*load.Run, error) {
	return load.Start(ctx, load.Config{
		Target: address, Timeout: time.Minute,
		Streams: []load.Stream{
			{Kind: load.KeepAlive, Rate: 100, Users: 10, Path: p.path}, {Kind: load.Fresh, Rate: 100, Path: p.path},
		},
	})
}
