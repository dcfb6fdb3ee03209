package collect

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

const (
	path = "/measurements/read"
	// patience is the timeout for the answers of other nodes.
	patience = 2 * time.Second
	// maxQuestion and maxAnswer limit the size of a query and an answer between nodes, in bytes. An hour of 10,000
	// instances needs about 60 MiB.
	maxQuestion = 4 << 20
	maxAnswer   = 128 << 20
)

// header is the beginning of an answer. The parts follow.
type header struct{ Parts int }

// Load returns the load of some services, or of all, in the whole cluster, after from and up to and including to.
func (c *Collector) Load(ctx context.Context, services []string, from, to time.Time) (measure.Load, error) {
	return c.load(ctx, measure.NewQuery(services, from, to, time.Now()))
}

// LoadLatencies is Load of one service, with the latencies of its revisions.
func (c *Collector) LoadLatencies(ctx context.Context, service string, from, to time.Time) (measure.Load, error) {
	q := measure.NewQuery([]string{service}, from, to, time.Now())
	q.Latencies = true
	return c.load(ctx, q)
}

func (c *Collector) load(ctx context.Context, q measure.Query) (measure.Load, error) {
	if err := c.cfg.State.Ready(ctx); err != nil {
		return measure.Load{}, err
	}
	view := c.cfg.State.View()
	answers := map[string][]measure.Part{c.cfg.Node: c.history.Read(q)}
	out := measure.Load{Missing: map[string]string{}}
	asking, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, node := range c.others(view, q.Services) {
		group.Go(func() {
			parts, err := c.ask(asking, view, node, &q)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Missing[node] = err.Error()
				return
			}
			answers[node] = parts
		})
	}
	group.Wait()
	if err := ctx.Err(); err != nil {
		return measure.Load{}, err
	}
	out.Instances, out.Unserved = measure.Merge(q, answers), measure.MergeUnserved(q, answers)
	if q.Latencies {
		out.Latencies = measure.MergeLatencies(q, answers)
	}
	return out, nil
}

// others returns the other nodes that run instances of the services, or send requests to them.
func (c *Collector) others(view *state.View, services []string) []string {
	if c.cfg.Mesh == nil {
		return nil
	}
	asked := func(service string) bool { return services == nil || slices.Contains(services, service) }
	nodes := map[string]bool{}
	for _, inst := range state.Instances.All(view) {
		if !nodes[inst.Node] && asked(inst.Service) {
			nodes[inst.Node] = true
		}
	}
	drivers := map[string]bool{}
	for _, route := range state.Routes.All(view) {
		if asked(route.Service) {
			drivers[route.Spec.Driver] = true
		}
	}
	for name, node := range state.Nodes.All(view) {
		if slices.ContainsFunc(node.Targets, func(t core.Target) bool {
			return t.Kind == core.DriverTraffic && drivers[t.Driver]
		}) {
			nodes[name] = true
		}
	}
	delete(nodes, c.cfg.Node)
	out := make([]string, 0, len(nodes))
	for name := range nodes {
		if m, ok := state.Members.Get(view, name); ok && m.State != core.MemberRemoved {
			out = append(out, name)
		}
	}
	return out
}

// ask reads the measurements of another node.
func (c *Collector) ask(ctx context.Context, view *state.View, node string, q *measure.Query) ([]measure.Part, error) {
	if status, ok := state.NodeStatuses.Get(view, node); ok && status.State == core.NodeDown {
		return nil, errors.New("it is " + status.Text())
	}
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(q); err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, mesh.URL(node, path), &body)
	if err != nil {
		return nil, err
	}
	resp, err := c.cfg.Mesh.Client().Do(req)
	if err != nil {
		return nil, late(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }() // the body was read completely, or is not needed
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return nil, errors.New("its version of instard does not measure")
	default:
		return nil, fmt.Errorf("it answers %s", resp.Status)
	}
	decoder := gob.NewDecoder(io.LimitReader(resp.Body, maxAnswer))
	var head header
	if err := decoder.Decode(&head); err != nil {
		return nil, late(ctx, err)
	}
	var parts []measure.Part
	for range head.Parts {
		var part measure.Part
		if err := decoder.Decode(&part); err != nil {
			return nil, late(ctx, err)
		}
		parts = append(parts, part)
	}
	return parts, nil
}

// late describes the timeout of a node in plain words.
func late(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("it did not answer within %s", patience)
	}
	return err
}

// answer answers the query of another node.
func (c *Collector) answer(w http.ResponseWriter, r *http.Request) {
	select {
	case c.answers <- struct{}{}:
		defer func() { <-c.answers }()
	case <-r.Context().Done():
		return
	}
	var q measure.Query
	if err := gob.NewDecoder(io.LimitReader(r.Body, maxQuestion)).Decode(&q); err != nil {
		http.Error(w, "not a query", http.StatusBadRequest)
		return
	}
	parts := c.history.Read(q)
	encoder := gob.NewEncoder(w)
	err := encoder.Encode(header{len(parts)})
	for i := 0; i < len(parts) && err == nil; i++ {
		err = encoder.Encode(&parts[i])
	}
	if err != nil {
		c.cfg.Logger.Debug("the node that sent a query for measurements has disconnected", "error", err)
	}
}
