package clusterapi

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Health is the answer of /v1/health.
type Health struct {
	Live    bool   `json:"live"`
	Ready   bool   `json:"ready"` // the replica has caught up and there is a leader: writes are possible
	Node    string `json:"node"`
	Version string `json:"version"`
	Leader  string `json:"leader,omitempty"`
	Seq     uint64 `json:"seq"`
	Waiting string `json:"waiting,omitempty"` // why it is not ready
}

// Probes has the operations that tell load balancers and supervisors whether this node works.
type Probes struct {
	Node    string
	Version string // of instard
	State   *state.State
	Leader  func() string // the leader's node name, or empty
	Waiting func() string // what the replica waits for; empty: it is current
}

// Routes returns the operations.
func (h Probes) Routes() []route.Route {
	return healthRoutes(h.show, func() string { return h.health().Waiting })
}

func (h Probes) show(ctx context.Context, _ *struct{}) (Health, error) {
	out := h.health()
	if identity.CallerOf(ctx).Role == "" { // no details for anonymous callers, such as load balancers
		out = Health{Live: out.Live, Ready: out.Ready, Node: out.Node}
	}
	return out, nil
}

func (h Probes) health() Health {
	out := Health{
		Live: true, Node: h.Node, Version: h.Version, Leader: h.Leader(), Seq: h.State.View().Seq(), Waiting: h.Waiting(),
	}
	if out.Waiting == "" && out.Leader == "" {
		out.Waiting = "a leader"
	}
	out.Ready = out.Waiting == ""
	return out
}

// healthRoutes returns the operations that report the health of a node. waiting says why it is not ready.
func healthRoutes(health func(context.Context, *struct{}) (Health, error), waiting func() string) []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "health", Path: "GET /v1/health",
			Summary: "Health of this node",
			Roles:   route.Public, Scope: route.NoService,
		}, health),
		route.Raw(route.Operation{
			ID: "livez", Path: "GET /livez",
			Summary: "Whether this process answers, as plain text",
			Roles:   route.Public, Scope: route.NoService,
		}, func(context.Context, *struct{}) (*huma.StreamResponse, error) {
			return plain(http.StatusOK, "ok"), nil
		}),
		route.Raw(route.Operation{
			ID: "readyz", Path: "GET /readyz",
			Summary: "Whether this node has caught up and a leader is known, as plain text",
			Roles:   route.Public, Scope: route.NoService,
		}, func(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
			reason := waiting()
			switch {
			case reason == "":
				return plain(http.StatusOK, "ok"), nil
			case identity.CallerOf(ctx).Role == "":
				return plain(http.StatusServiceUnavailable, "not ready"), nil
			}
			return plain(http.StatusServiceUnavailable, "not ready: it waits for "+reason), nil
		}),
	}
}

// plain answers with one line of text.
func plain(status int, text string) *huma.StreamResponse {
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		ctx.SetHeader("Content-Type", "text/plain; charset=utf-8")
		ctx.SetHeader("Cache-Control", "no-store")
		ctx.SetStatus(status)
		_, _ = ctx.BodyWriter().Write([]byte(text + "\n")) // fails only if the client has disconnected
	}}
}
