package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
)

// Plan returns what applying set would change.
func (c *Client) Plan(ctx context.Context, set core.Set) (core.Plan, error) {
	return c.PlanFor(ctx, "", set)
}

// PlanFor is Plan with the reason that the apply will have, because policies may require one.
func (c *Client) PlanFor(ctx context.Context, reason string, set core.Set) (core.Plan, error) {
	var out core.Plan
	set, err := c.adaptSet(ctx, set)
	if err != nil {
		return out, err
	}
	return sendSet(set, func(set core.Set) (core.Plan, error) {
		body := map[string]any{"set": set}
		err := c.do(ctx, call{method: http.MethodPost, path: "/v1/plan", body: body, reason: reason}, &out)
		return out, err
	})
}

// Apply declares services. expect maps services to the Seq that a plan was made against; nil: no check.
func (c *Client) Apply(ctx context.Context, w Write, set core.Set, expect map[string]uint64) (core.Applied, error) {
	set, err := c.adaptSet(ctx, set)
	if err != nil {
		return core.Applied{}, err
	}
	return sendSet(set, func(set core.Set) (core.Applied, error) {
		body := map[string]any{"set": set}
		if expect != nil {
			body["expect"] = expect
		}
		return c.write(ctx, http.MethodPost, "/v1/apply", w, body)
	})
}

// keepCounts fills in the counts that a set does not declare with those that the services have. It leaves out services
// with automatic scaling, whose count the daemon chooses.
func (c *Client) keepCounts(ctx context.Context, set core.Set, scales map[string]bool) (core.Set, error) {
	keeps := func(d core.Declared) bool { return d.KeepCount && d.Scale == nil && !scales[d.Name] }
	if !slices.ContainsFunc(set.Services, keeps) {
		return set, nil
	}
	counts, list := map[string]int{}, List{Limit: 1000}
	for more := true; more; more = list.Cursor != "" {
		p, err := c.Services(ctx, list)
		if err != nil {
			return set, fmt.Errorf("read the counts that the services have: %w", err)
		}
		for i := range p.Items {
			if s := &p.Items[i].Service; !s.Deleting {
				counts[s.Name] = s.Count
			}
		}
		list.Cursor = p.Next
	}
	for i := range set.Services {
		d := &set.Services[i]
		if !keeps(*d) {
			continue
		}
		if count, exists := counts[d.Name]; exists {
			d.Count = count
		}
		d.KeepCount = false
	}
	return set, nil
}

// Rollback changes a service back to a revision. 0 undoes the latest deployment. If that is already undone, nothing
// changes, and Applied.Note has the reason.
func (c *Client) Rollback(ctx context.Context, w Write, service string, to int) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(service)+"/rollback", w, map[string]any{"to": to})
}

// Scale changes the number of instances.
func (c *Client) Scale(ctx context.Context, w Write, service string, count int) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(service)+"/scale", w,
		map[string]any{"count": count})
}

// SetMaintenance makes the HTTP routes of a service answer with their maintenance page, or ends that.
func (c *Client) SetMaintenance(ctx context.Context, w Write, service string, on bool) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(service)+"/maintenance", w,
		map[string]bool{"on": on})
}

// Restart replaces every instance of a service by a new one of its revision.
func (c *Client) Restart(ctx context.Context, w Write, service string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(service)+"/restart", w, nil)
}

// Retire ends the warm revision of a service before its time.
func (c *Client) Retire(ctx context.Context, w Write, service string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(service)+"/retire", w, nil)
}

// DeleteService drains and removes a service.
func (c *Client) DeleteService(ctx context.Context, w Write, service string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, "/v1/services/"+url.PathEscape(service), w, nil)
}

// Abort ends a rollout, named "service/number".
func (c *Client) Abort(ctx context.Context, w Write, rollout string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/rollouts/"+rollout+"/abort", w, nil)
}

// PauseRollout keeps a canary, named "service/number", in its current step.
func (c *Client) PauseRollout(ctx context.Context, w Write, rollout string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/rollouts/"+rollout+"/pause", w, nil)
}

// ResumeRollout ends a pause, or a step that lasts until an operator ends it.
func (c *Client) ResumeRollout(ctx context.Context, w Write, rollout string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/rollouts/"+rollout+"/resume", w, nil)
}

// PromoteRollout ends the current step of a canary. With full the new revision gets every request.
func (c *Client) PromoteRollout(ctx context.Context, w Write, rollout string, full bool) (core.Applied, error) {
	req := call{method: http.MethodPost, path: "/v1/rollouts/" + rollout + "/promote", write: &w}
	if full {
		req.query = url.Values{"full": {"true"}}
	}
	var out core.Applied
	err := c.do(ctx, req, &out)
	return out, err
}

// ApproveRollout approves the current step of a rollout, named "service/number".
func (c *Client) ApproveRollout(ctx context.Context, w Write, rollout string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/rollouts/"+rollout+"/approve", w, nil)
}

// RejectRollout rejects the new revision of a rollout that waits for an approval. The old revision keeps its requests.
func (c *Client) RejectRollout(ctx context.Context, w Write, rollout string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/rollouts/"+rollout+"/reject", w, nil)
}

// ReplaceInstance replaces an instance by a new one of its revision.
func (c *Client) ReplaceInstance(ctx context.Context, w Write, instance string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/instances/"+url.PathEscape(instance)+"/replace", w, nil)
}

func (c *Client) write(ctx context.Context, method, path string, w Write, body any) (core.Applied, error) {
	var out core.Applied
	err := c.do(ctx, call{method: method, path: path, body: body, write: &w}, &out)
	return out, err
}

// Status reads a summary of the cluster.
func (c *Client) Status(ctx context.Context) (core.Status, error) {
	return get[core.Status](ctx, c, "/v1/status", nil)
}

// Health is the state of a node.
type Health struct {
	Live    bool   `json:"live"`
	Ready   bool   `json:"ready"`
	Node    string `json:"node"`
	Version string `json:"version"`
	Leader  string `json:"leader,omitempty"`
	Seq     uint64 `json:"seq"`
	Waiting string `json:"waiting,omitempty"` // why it is not ready
}

// Health reads the state of the node.
func (c *Client) Health(ctx context.Context) (Health, error) {
	return get[Health](ctx, c, "/v1/health", nil)
}

// List selects a page of a list, and filters it. The zero List is the first page of everything.
type List struct {
	Limit    int
	Cursor   string
	Service  string
	Node     string
	Revision int
	Active   bool
}

func (l List) query() url.Values {
	q := url.Values{}
	set := func(key, value string, on bool) {
		if on {
			q.Set(key, value)
		}
	}
	set("limit", strconv.Itoa(l.Limit), l.Limit > 0)
	set("cursor", l.Cursor, l.Cursor != "")
	set("service", l.Service, l.Service != "")
	set("node", l.Node, l.Node != "")
	set("revision", strconv.Itoa(l.Revision), l.Revision > 0)
	set("active", "true", l.Active)
	return q
}

// Services lists services.
func (c *Client) Services(ctx context.Context, l List) (core.Page[core.ServiceView], error) {
	return get[core.Page[core.ServiceView]](ctx, c, "/v1/services", l.query())
}

// Service reads one service, as of a sequence number (0: now; older ones without instances and rollout).
func (c *Client) Service(ctx context.Context, name string, at uint64) (core.ServiceView, error) {
	return get[core.ServiceView](ctx, c, "/v1/services/"+url.PathEscape(name), atQuery(at))
}

// Revisions lists a service's revisions, newest first.
func (c *Client) Revisions(ctx context.Context, service string) (core.Page[core.Revision], error) {
	return get[core.Page[core.Revision]](ctx, c, "/v1/services/"+url.PathEscape(service)+"/revisions", nil)
}

// Revision reads one revision.
func (c *Client) Revision(ctx context.Context, service string, number int) (core.Revision, error) {
	return get[core.Revision](ctx, c, "/v1/services/"+url.PathEscape(service)+"/revisions/"+strconv.Itoa(number), nil)
}

// Diff is the difference of two revisions.
type Diff struct {
	Service string      `json:"service"`
	From    int         `json:"from"`
	To      int         `json:"to"`
	Changes []core.Diff `json:"changes"`
}

// ExportService returns the declaration of a service as HCL. Revision 0 is the desired one.
func (c *Client) ExportService(ctx context.Context, service string, revision int) (core.Export, error) {
	q := url.Values{"revision": {strconv.Itoa(revision)}}
	return get[core.Export](ctx, c, "/v1/services/"+url.PathEscape(service)+"/export", q)
}

// Diff compares two revisions. 0 means the desired revision for to, and the one before to for from.
func (c *Client) Diff(ctx context.Context, service string, from, to int) (Diff, error) {
	q := url.Values{"from": {strconv.Itoa(from)}, "to": {strconv.Itoa(to)}}
	return get[Diff](ctx, c, "/v1/services/"+url.PathEscape(service)+"/diff", q)
}

// Rollouts lists rollouts, ordered by id.
func (c *Client) Rollouts(ctx context.Context, l List) (core.Page[core.RolloutView], error) {
	return get[core.Page[core.RolloutView]](ctx, c, "/v1/rollouts", l.query())
}

// Rollout reads one rollout, named "service/number".
func (c *Client) Rollout(ctx context.Context, id string) (core.RolloutView, error) {
	return get[core.RolloutView](ctx, c, "/v1/rollouts/"+id, nil)
}

// Instances lists instances.
func (c *Client) Instances(ctx context.Context, l List) (core.Page[core.InstanceView], error) {
	return get[core.Page[core.InstanceView]](ctx, c, "/v1/instances", l.query())
}

// Instance reads one instance, as of a sequence number (0: now).
func (c *Client) Instance(ctx context.Context, id string, at uint64) (core.InstanceView, error) {
	return get[core.InstanceView](ctx, c, "/v1/instances/"+url.PathEscape(id), atQuery(at))
}

// Routes lists routes.
func (c *Client) Routes(ctx context.Context, l List) (core.Page[core.RouteView], error) {
	return get[core.Page[core.RouteView]](ctx, c, "/v1/routes", l.query())
}

// Route reads one route.
func (c *Client) Route(ctx context.Context, name string) (core.RouteView, error) {
	return get[core.RouteView](ctx, c, "/v1/routes/"+url.PathEscape(name), nil)
}

// Load reads the present load of the instances of a service; empty: of all services.
func (c *Client) Load(ctx context.Context, service string) (core.Load, error) {
	query := url.Values{}
	if service != "" {
		query.Set("service", service)
	}
	return get[core.Load](ctx, c, "/v1/load", query)
}

// QueryMetrics sends a query to the cluster's metrics targets.
func (c *Client) QueryMetrics(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error) {
	query := url.Values{"query": {q.Text}, "window": {q.Window.String()}}
	if q.Target != "" {
		query.Set("target", q.Target)
	}
	if q.Step != 0 {
		query.Set("step", q.Step.String())
	}
	if !q.At.IsZero() {
		query.Set("at", q.At.Format(time.RFC3339Nano))
	}
	return get[core.MetricsAnswer](ctx, c, "/v1/metrics/query", query)
}

// Nodes lists nodes.
func (c *Client) Nodes(ctx context.Context, l List) (core.Page[core.Node], error) {
	return get[core.Page[core.Node]](ctx, c, "/v1/nodes", l.query())
}

// Drivers lists published drivers.
func (c *Client) Drivers(ctx context.Context, l List) (core.Page[core.DriverView], error) {
	return get[core.Page[core.DriverView]](ctx, c, "/v1/drivers", l.query())
}

// Config reads one config object by its id, "name@sha256:…".
func (c *Client) Config(ctx context.Context, id string) (core.Config, error) {
	return get[core.Config](ctx, c, "/v1/configs/"+url.PathEscape(id), nil)
}

func get[T any](ctx context.Context, c *Client, path string, query url.Values) (T, error) {
	var out T
	err := c.do(ctx, call{method: http.MethodGet, path: path, query: query}, &out)
	return out, err
}

func atQuery(at uint64) url.Values {
	if at == 0 {
		return nil
	}
	return url.Values{"at": {strconv.FormatUint(at, 10)}}
}
