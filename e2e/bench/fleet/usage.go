package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/bench/process"
	"github.com/instarhq/instar/e2e/bench/report"
)

// usage is what a node has used since its start.
type usage struct {
	daemon    process.Usage
	drivers   time.Duration // CPU time of the other processes of its host
	allocated float64       // bytes, by instard
	sent      float64       // bytes, by its host
	records   uint64
}

// measure runs a phase, and returns its cost for the leader, another voter and the last worker.
func (f *fleet) measure(ctx context.Context, p phase) (rows []report.Row, err error) {
	leader, err := f.cluster.Leader(ctx)
	if err != nil {
		return nil, err
	}
	follower := 0
	if leader == 0 {
		follower = 1
	}
	nodes, subjects := []int{leader, follower, f.size() - 1}, []string{"leader", "voter", "worker"}
	before, err := f.readUsages(ctx, nodes, true)
	if err != nil {
		return nil, err
	}
	if err := p.run(ctx); err != nil {
		return nil, err
	}
	after, err := f.readUsages(ctx, nodes, false)
	if err != nil {
		return nil, err
	}
	if now, err := f.cluster.Leader(ctx); err != nil || now != leader {
		subjects[0] = "former leader"
	}
	for i, subject := range subjects {
		a, b := &after[i], &before[i]
		add := func(metric string, value float64, unit string) {
			rows = append(rows, report.Row{Case: p.name, Subject: subject, Metric: metric, Value: value, Unit: unit})
		}
		add("instard", float64((a.daemon.CPU-b.daemon.CPU).Milliseconds())/p.units, "ms CPU")
		add("drivers", float64((a.drivers-b.drivers).Milliseconds())/p.units, "ms CPU")
		add("allocated", (a.allocated-b.allocated)/1024/p.units, "KiB")
		add("sent", (a.sent-b.sent)/1024/p.units, "KiB")
		add("records", float64(a.records-b.records)/p.units, "")
		add("resident", float64(a.daemon.RSS>>20), "MiB")
	}
	return rows, nil
}

// readUsages reads the usage of nodes. A request for metrics costs CPU time, so it comes before the reading of that at
// the beginning of a phase, and after it at the end.
func (f *fleet) readUsages(ctx context.Context, nodes []int, begins bool) ([]usage, error) {
	steps := []func(context.Context, int, *usage) error{f.readHost, f.readMetrics}
	if begins {
		steps[0], steps[1] = steps[1], steps[0]
	}
	usages := make([]usage, len(nodes))
	for _, step := range steps {
		for i, n := range nodes {
			if err := step(ctx, n, &usages[i]); err != nil {
				return nil, fmt.Errorf("usage of %s: %w", f.cluster.Names[n], err)
			}
		}
	}
	return usages, nil
}

var allocatedMetric = regexp.MustCompile(`(?m)^go_memstats_alloc_bytes_total (\S+)$`)

func (f *fleet) readMetrics(ctx context.Context, n int, u *usage) error {
	api := f.cluster.Nodes[n].API
	text, err := api.Metrics(ctx)
	if err != nil {
		return err
	}
	found := allocatedMetric.FindSubmatch(text)
	if found == nil {
		return fmt.Errorf("no metric matches %s", allocatedMetric)
	}
	u.allocated, err = strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		return err
	}
	health, err := api.Health(ctx)
	u.records = health.Seq
	return err
}

func (f *fleet) readHost(ctx context.Context, n int, u *usage) (err error) {
	daemon := f.cluster.Nodes[n].Pid()
	u.daemon, err = process.Read(daemon)
	if err != nil {
		return err
	}
	pids, err := f.lab.Processes(ctx, n+1)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if other, err := process.Read(pid); err == nil && pid != daemon { // with an error, it has exited
			u.drivers += other.CPU
		}
	}
	u.sent, err = readSent(daemon)
	return err
}

// readSent returns the bytes that the host of a process has sent to other hosts; see proc_pid_net(5).
func readSent(pid int) (float64, error) {
	const sentField = 8
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", pid))
	if err != nil {
		return 0, err
	}
	_, counters, _ := strings.Cut(string(data), "eth0:")
	fields := strings.Fields(counters)
	if len(fields) <= sentField {
		return 0, fmt.Errorf("process %d has no interface eth0", pid)
	}
	return strconv.ParseFloat(fields[sentField], 64)
}
