// Package diagnostics collects data of a node for troubleshooting: state, configuration, metrics and logs, without
// secrets and without the output of instances.
package diagnostics

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"runtime"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/telemetry"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/redact"
)

const (
	// auditTail is how many of the newest records' metadata are in a bundle.
	auditTail = 500
	// driverLogTail is how much of each driver's log is, in bytes.
	driverLogTail = 256 << 10
)

// Store has the methods of the node's store that are used here.
type Store interface {
	core.Log
	Seq() uint64
	Origin() string
}

// Node is the source of the data. Cluster and LogTail may be nil, everything else is required.
type Node struct {
	Name    string
	Version string
	Level   int            // of stored formats, the newest that it reads
	Config  map[string]any // of the daemon, but for the targets
	Waiting func() string  // what the node waits for; empty: it is ready

	Dir      *datadir.Dir
	State    *state.State
	Store    Store
	Stats    func() any
	Members  func(ctx context.Context) (any, error)
	Cluster  func(ctx context.Context) (core.ClusterStatus, error)
	Host     *driverhost.Host
	Gatherer prometheus.Gatherer
	LogTail  *telemetry.LogTail
}

// Write writes an archive.
func (n *Node) Write(ctx context.Context, w io.Writer) error {
	view := n.State.View()
	schema := redact.SchemaOf(view)
	record, err := n.Dir.ReadNode()
	if err != nil {
		return err
	}
	now := time.Now().UTC()
	b := redact.New(w, "instar-debug-"+n.Name+"-"+now.Format("20060102T150405Z"), now,
		redact.NewRedactor(n.secrets(view, record, schema)))
	b.JSON("version.json", func() (any, error) { return n.version(now), nil })
	b.JSON("config.json", func() (any, error) { return n.config(record, schema), nil })
	b.JSON("store.json", func() (any, error) { return n.Stats(), nil })
	b.JSON("members.json", func() (any, error) { return n.Members(ctx) })
	if n.Cluster != nil {
		b.JSON("cluster.json", func() (any, error) { return n.Cluster(ctx) })
	}
	n.state(b, view, schema)
	b.JSON("drivers.json", func() (any, error) { return n.Host.Figures(), nil })
	b.JSON("disk.json", n.disk)
	b.JSON("audit.json", func() (any, error) { return n.audit(ctx) })
	b.Text("metrics.txt", n.metrics)
	if n.LogTail != nil {
		b.Text("logs/instard.log", func(w io.Writer) error { _, err := n.LogTail.WriteTo(w); return err })
	}
	for _, t := range n.Host.Figures() {
		b.Text("logs/"+string(t.Kind)+"-"+t.Driver+"-"+t.Name+".log", func(w io.Writer) error {
			var tail strings.Builder
			readErr := tailOf(&tail, t.Log, driverLogTail)
			_, err := io.WriteString(w, t.Scrubber.Replace(tail.String()))
			return errors.Join(readErr, err)
		})
	}
	b.Text("goroutines.txt", func(w io.Writer) error { return pprof.Lookup("goroutine").WriteTo(w, 2) })
	b.Binary("heap.pprof", func(w io.Writer) error { return pprof.Lookup("heap").WriteTo(w, 0) })
	return b.Close()
}

func (n *Node) version(now time.Time) any {
	return map[string]any{
		"node": n.Name, "version": n.Version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
		"origin": n.Store.Origin(), "time": now, "processors": runtime.GOMAXPROCS(0), "pid": os.Getpid(),
		"level": n.Level, "ready": n.Waiting() == "", "waiting": n.Waiting(),
	}
}

// config is the configuration that the daemon runs with, the targets' secrets masked.
func (n *Node) config(record *datadir.Node, schema redact.Schema) any {
	targets := make([]datadir.Target, len(record.Targets))
	for i, t := range record.Targets {
		attributes, _ := schema(t.Kind, t.Driver)
		t.Config = redact.Values(t.Config, attributes)
		targets[i] = t
	}
	config := maps.Clone(n.Config)
	config["targets"] = targets
	return config
}

// secrets are what no part of a bundle may have.
func (n *Node) secrets(view *state.View, record *datadir.Node, schema redact.Schema) (secrets []string) {
	for _, r := range state.Revisions.All(view) {
		secrets = append(secrets, redact.SpecSecrets(&r.Spec, schema)...)
	}
	for _, t := range record.Targets {
		attributes, _ := schema(t.Kind, t.Driver)
		secrets = append(secrets, redact.Secrets(t.Config, attributes)...)
		secrets = append(secrets, nodesettings.OfTarget(t.Kind, t.Driver, t.Config).Secrets(n.Host.Drivers())...)
	}
	return secrets
}

// state adds the objects of the state, without what instances wrote and what configs have in them.
func (n *Node) state(b *redact.Bundle, view *state.View, schema redact.Schema) {
	b.JSON("state/services.json", listed(view, state.Services, func(s core.Service) core.Service {
		if s.Backoff != nil {
			backoff := *s.Backoff
			backoff.Reason, backoff.Last = core.WithoutExcerpts(backoff.Reason), withoutLogs(backoff.Last)
			s.Backoff = &backoff
		}
		return s
	}))
	b.JSON("state/revisions.json", listed(view, state.Revisions, func(r core.Revision) core.Revision {
		r.Spec = redact.Spec(r.Spec, schema)
		return r
	}))
	b.JSON("state/rollouts.json", listed(view, state.Rollouts, func(r core.Rollout) core.Rollout {
		r.Failure = withoutLogs(r.Failure)
		return r
	}))
	b.JSON("state/instances.json", listed(view, state.Instances, nil))
	b.JSON("state/instance_statuses.json",
		listed(view, state.InstanceStatuses, func(s core.InstanceStatus) core.InstanceStatus {
			s.Failure, s.Unhealthy = withoutLogs(s.Failure), core.WithoutExcerpts(s.Unhealthy)
			return s
		}))
	b.JSON("state/routes.json", listed(view, state.Routes, func(r core.Route) core.Route {
		attributes, _ := schema(core.DriverTraffic, r.Spec.Driver)
		r.Spec.Config = redact.Values(r.Spec.Config, attributes)
		return r
	}))
	b.JSON("state/route_statuses.json", listed(view, state.RouteStatuses, nil))
	b.JSON("state/checks.json", listed(view, state.Checks, func(c core.Check) core.Check {
		c.Failure = core.WithoutExcerpts(c.Failure)
		return c
	}))
	b.JSON("state/nodes.json", listed(view, state.Nodes, nil))
	b.JSON("state/node_statuses.json", listed(view, state.NodeStatuses, nil))
	b.JSON("state/members.json", listed(view, state.Members, nil))
	b.JSON("state/leases.json", listed(view, state.Leases, nil))
	b.JSON("state/schedules.json", listed(view, state.Schedules, nil))
	b.JSON("state/streams.json", listed(view, state.Streams, nil))
	b.JSON("state/stream_statuses.json", listed(view, state.StreamStates, nil))
	b.JSON("state/recovery.json", listed(view, state.Recoveries, nil))
	b.JSON("state/findings.json", listed(view, state.Findings, nil))
}

// listed returns the objects of a table by id.
func listed[T any](view *state.View, table state.Table[T], mask func(T) T) func() (any, error) {
	return func() (any, error) {
		out := map[string]T{}
		for id, v := range table.All(view) {
			if mask != nil {
				v = mask(v)
			}
			out[id] = v
		}
		return out, nil
	}
}

// withoutLogs returns a failure without the output of the instance.
func withoutLogs(f *core.Failure) *core.Failure {
	if f == nil {
		return nil
	}
	return &core.Failure{Message: core.WithoutExcerpts(f.Message), Permanent: f.Permanent}
}

// auditEntry is a record without its values.
type auditEntry struct {
	Seq  uint64    `json:"seq"`
	Meta core.Meta `json:"meta"`
	Ops  []auditOp `json:"ops"`
}

type auditOp struct {
	Kind   core.Kind `json:"kind"`
	ID     string    `json:"id"`
	Delete bool      `json:"delete,omitempty"`
	Bytes  int       `json:"bytes,omitempty"`
}

func (n *Node) audit(ctx context.Context) (any, error) {
	newest := n.Store.Seq()
	out := []auditEntry{}
	for seq := newest - min(newest, auditTail) + 1; seq <= newest; seq++ {
		rec, err := n.Store.Record(ctx, seq)
		if err != nil {
			return out, err
		}
		entry := auditEntry{Seq: rec.Seq, Meta: rec.Txn.Meta}
		for _, op := range rec.Txn.Ops {
			entry.Ops = append(entry.Ops, auditOp{Kind: op.Kind, ID: op.ID, Delete: op.Delete, Bytes: len(op.Value)})
		}
		out = append(out, entry)
	}
	return out, nil
}

func (n *Node) metrics(w io.Writer) error {
	families, err := n.Gatherer.Gather()
	for _, family := range families {
		_, writeErr := expfmt.MetricFamilyToText(w, family)
		err = errors.Join(err, writeErr)
	}
	return err
}

// disk returns the free space of the data directory's disk.
func (n *Node) disk() (any, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(n.Dir.Path(), &fs); err != nil {
		return nil, err
	}
	size := uint64(fs.Bsize)
	return map[string]any{
		"path": n.Dir.Path(), "bytes": fs.Blocks * size, "free_bytes": fs.Bavail * size, "inodes": fs.Files,
		"free_inodes": fs.Ffree,
	}, nil
}

// tailOf writes the end of a file; one that is not there has none.
func tailOf(w io.Writer, path string, most int64) error {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() > most {
		if _, err := file.Seek(-most, io.SeekEnd); err != nil {
			return err
		}
	}
	_, err = io.Copy(w, io.LimitReader(file, most))
	return err
}
