package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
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

func (s *server) registerStatus(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/health", "health", "Health of this node"),
		func(ctx context.Context, _ *struct{}) (*output[Health], error) {
			h := s.health()
			if identity.CallerOf(ctx).Role == "" { // no details for anonymous callers, such as load balancers
				h = Health{Live: h.Live, Ready: h.Ready, Node: h.Node}
			}
			return &output[Health]{Body: h}, nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/status", "status", "Summary of the cluster"),
		func(ctx context.Context, _ *struct{}) (*output[core.Status], error) {
			return &output[core.Status]{Body: s.statusFor(ctx)}, nil
		})
}

// statusFor returns the status as the caller may read it.
func (s *server) statusFor(ctx context.Context) core.Status {
	v, caller := s.State.View(), readerOf(ctx)
	isBlocked := s.blockedBy(v) != "" // then the risks say only that, which concerns all services
	status := s.status(v)
	status.Services = readable(caller, status.Services)
	if isBlocked {
		return status
	}
	status.Risks = append(status.Risks, outdatedSecretRisks(v)...)
	if s.Unread != nil {
		status.Risks = append(status.Risks, s.Unread(ctx)...)
	}
	status.Risks = readable(caller, status.Risks)
	return status
}

func (s *server) health() Health {
	h := Health{Live: true, Node: s.Node, Version: s.Version, Leader: s.Leader(), Seq: s.State.View().Seq()}
	if s.Ready != nil {
		h.Waiting = s.Ready()
	}
	if h.Waiting == "" && h.Leader == "" {
		h.Waiting = "a leader"
	}
	h.Ready = h.Waiting == ""
	return h
}

func (s *server) status(v *state.View) core.Status {
	out := core.Status{
		Node: s.Node, Version: s.Version, Origin: s.Origin(), Leader: s.Leader(), Seq: v.Seq(),
		Nodes: []core.Node{}, Services: []core.ServiceView{}, AsOf: s.asOf(), Risks: s.risks(v),
	}
	for _, n := range state.Nodes.All(v) {
		out.Nodes = append(out.Nodes, n)
	}
	for _, svc := range state.Services.All(v) {
		out.Services = append(out.Services, s.serviceView(v, svc))
	}
	return out
}

// registerProbes registers the probes for load balancers and supervisors, which need only the HTTP status. Anonymous callers get no details.
func (s *server) registerProbes(api huma.API, waiting func() string) {
	huma.Register(api, op(http.MethodGet, "/livez", "livez", "Whether this process answers, as plain text"),
		func(context.Context, *struct{}) (*huma.StreamResponse, error) { return plain(http.StatusOK, "ok"), nil })
	huma.Register(api, op(http.MethodGet, "/readyz", "readyz", "Whether this node has caught up and a leader is known, as plain text"),
		func(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
			reason := waiting()
			switch {
			case reason == "":
				return plain(http.StatusOK, "ok"), nil
			case identity.CallerOf(ctx).Role == "":
				return plain(http.StatusServiceUnavailable, "not ready"), nil
			}
			return plain(http.StatusServiceUnavailable, "not ready: it waits for "+reason), nil
		})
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
