package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
)

// work is a kind of requests.
type work struct {
	name    string
	url     string // with %s for the address
	address func(*server) string
	client  func(ctx context.Context, connections int, d time.Duration, url string) (sample, error)
}

var cases = []work{
	{"small", "http://%s/small", func(s *server) string { return s.address }, wrk},
	{"64KiB", "http://%s/large", func(s *server) string { return s.address }, wrk},
	{"TLS", "https://%s/small", func(s *server) string { return s.secure }, wrk},
	{"HTTP/2", "https://%s/small", func(s *server) string { return s.secure }, h2load},
	{"relayed", "http://%s/small", func(s *server) string { return s.relayed }, wrk},
	{"combined", "https://%s/small", func(s *server) string { return s.combined }, h2load},
}

// among returns the servers that take the work.
func (w *work) among(servers []*server) []*server {
	return slices.DeleteFunc(slices.Clone(servers), func(s *server) bool { return w.address(s) == "" })
}

type key struct{ Case, subject string }

type sample struct{ rate, p99 float64 }

// measureAll alternates between all cases and servers, so that other load on the machine affects all of them.
func measureAll(ctx context.Context, o options, servers []*server) ([]report.Row, error) {
	samples := make(map[key][]sample)
	for round := range o.rounds {
		for _, c := range cases {
			for _, s := range c.among(servers) {
				got, err := c.load(ctx, o, s)
				if err != nil {
					return nil, fmt.Errorf("%s, %s: %w", s.name, c.name, err)
				}
				fmt.Fprintf(os.Stderr, "round %d of %d: %-8s %-8s %8.0f/s\n", round+1, o.rounds, c.name, s.name, got.rate)
				samples[key{c.name, s.name}] = append(samples[key{c.name, s.name}], got)
			}
		}
	}
	var rows []report.Row
	for _, c := range cases {
		for _, s := range c.among(servers) {
			var rates, tails []float64
			for _, got := range samples[key{c.name, s.name}] {
				rates, tails = append(rates, got.rate), append(tails, got.p99)
			}
			rows = append(rows,
				report.Row{Case: c.name, Subject: s.name, Metric: "requests", Value: report.Median(rates), Unit: "1/s"},
				report.Row{Case: c.name, Subject: s.name, Metric: "p99", Value: report.Median(tails), Unit: "ms"})
		}
	}
	return rows, nil
}

// load runs the client once, after a warm-up.
func (w *work) load(ctx context.Context, o options, s *server) (sample, error) {
	url := fmt.Sprintf(w.url, w.address(s))
	if _, err := w.client(ctx, o.connections, 500*time.Millisecond, url); err != nil {
		return sample{}, err
	}
	return w.client(ctx, o.connections, o.duration, url)
}

var (
	rateLine  = regexp.MustCompile(`Requests/sec:\s+([0-9.]+)`)
	tailLine  = regexp.MustCompile(`99%\s+([0-9.]+)(us|ms|s)\b`)
	errorLine = regexp.MustCompile(`(?m)^\s*(Non-2xx or 3xx responses: .*|Socket errors: .*)$`)
)

// unit converts the units of wrk to milliseconds.
var unit = map[string]float64{"us": 0.001, "ms": 1, "s": 1000}

// wrk runs wrk and reads its report. It returns an error if a request failed.
func wrk(ctx context.Context, connections int, d time.Duration, url string) (sample, error) {
	// wrk accepts only whole seconds. When it is interrupted, it reports the results so far.
	ctx, cancel := context.WithTimeout(ctx, d+10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "wrk", "-t1", "-c"+strconv.Itoa(connections), "-d3600s", "--latency", url)
	timer := time.AfterFunc(d, func() { _ = cmd.Process.Signal(os.Interrupt) }) // fails only if it has exited
	defer timer.Stop()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return sample{}, fmt.Errorf("wrk: %w\n%s", err, out)
	}
	if bad := errorLine.Find(out); bad != nil {
		return sample{}, fmt.Errorf("requests failed: %s", bad)
	}
	rate, tail := rateLine.FindSubmatch(out), tailLine.FindSubmatch(out)
	if rate == nil || tail == nil {
		return sample{}, fmt.Errorf("wrk reported no figures:\n%s", out)
	}
	var s sample
	s.rate, err = strconv.ParseFloat(string(rate[1]), 64)
	if err != nil {
		return s, err
	}
	s.p99, err = strconv.ParseFloat(string(tail[1]), 64)
	if err != nil {
		return s, err
	}
	s.p99 *= unit[string(tail[2])]
	return s, nil
}
