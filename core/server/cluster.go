package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Membership has the commands on the members of the cluster.
type Membership interface {
	Init(ctx context.Context, meta core.Meta) (core.Joined, error)
	Status(ctx context.Context) (core.ClusterStatus, error)
	CreateToken(ctx context.Context, meta core.Meta, want core.JoinTokenRequest) (core.JoinTokenView, error)
	Tokens() []core.JoinToken
	RevokeToken(ctx context.Context, meta core.Meta, id string) (core.Receipt, error)
	Leave(ctx context.Context, meta core.Meta, drain bool) error
	Remove(ctx context.Context, meta core.Meta, node string, force bool) (core.Receipt, error)
}

type initInput struct {
	WriteInput
	Body struct {
		Name string `json:"name,omitempty" maxLength:"63" doc:"The new cluster's name; default: the configured one"`
	}
}

type joinInput struct {
	WriteInput
	Body struct {
		Token string `json:"token" maxLength:"4096" doc:"The text from instar cluster token create"`
	}
}

type tokenInput struct {
	WriteInput
	Body core.JoinTokenRequest
}

type leaveInput struct {
	WriteInput
	Body struct {
		Drain bool `json:"drain,omitempty" doc:"Replace the node's instances on other nodes first"`
	}
}

type removeInput struct {
	WriteInput
	Node  string `path:"node" maxLength:"63"`
	Force bool   `query:"force" doc:"Also a reachable node"`
}

type joined struct{ Body core.Joined }

type tokenList struct {
	Body struct {
		Items []core.JoinToken `json:"items"`
	}
}

// registerCluster registers the commands on members.
func (s *server) registerCluster(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/cluster/status", "cluster-status", "Leader and members, with risks"),
		func(ctx context.Context, _ *struct{}) (*output[core.ClusterStatus], error) {
			return answer(ctx, s, func(m Membership) (core.ClusterStatus, error) {
				status, err := m.Status(ctx)
				if v := s.State.View(); err == nil && s.blockedBy(v) == "" {
					status.Risks = append(status.Risks, readable(readerOf(ctx), s.serviceRisks(v))...)
				}
				return status, err
			})
		})
	huma.Register(api, op(http.MethodPost, "/v1/cluster/init", "cluster-init", "Begin a cluster on this node"), s.clusterInit)
	huma.Register(api, op(http.MethodPost, "/v1/cluster/join", "cluster-join", "Make this node a member of a cluster"), s.clusterJoin)
	huma.Register(api, op(http.MethodGet, "/v1/cluster/tokens", "list-join-tokens", "Valid join tokens"),
		func(ctx context.Context, _ *struct{}) (*tokenList, error) {
			m, err := s.membership(ctx)
			if err != nil {
				return nil, err
			}
			out := &tokenList{}
			out.Body.Items = m.Tokens()
			return out, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/cluster/tokens", "create-join-token", "Create a token for machines to join; only this answer has its text"),
		func(ctx context.Context, in *tokenInput) (*output[core.JoinTokenView], error) {
			return answer(ctx, s, func(m Membership) (core.JoinTokenView, error) {
				return m.CreateToken(ctx, s.meta(ctx, in.WriteInput, "join_token.create"), in.Body)
			})
		})
	huma.Register(api, op(http.MethodDelete, "/v1/cluster/tokens/{token}", "revoke-join-token", "Revoke a join token"),
		func(ctx context.Context, in *struct {
			WriteInput
			Token string `path:"token" maxLength:"64"`
		},
		) (*output[core.Applied], error) {
			return answer(ctx, s, func(m Membership) (core.Applied, error) {
				receipt, err := m.RevokeToken(ctx, s.meta(ctx, in.WriteInput, "join_token.revoke"), in.Token)
				return core.Applied{Receipt: receipt}, err
			})
		})
	huma.Register(api, op(http.MethodPost, "/v1/cluster/leave", "cluster-leave", "Make this node leave the cluster permanently"),
		func(ctx context.Context, in *leaveInput) (*output[core.Applied], error) {
			return answer(ctx, s, func(m Membership) (core.Applied, error) {
				return core.Applied{}, m.Leave(ctx, s.meta(ctx, in.WriteInput, "cluster.leave"), in.Body.Drain)
			})
		})
	huma.Register(api, op(http.MethodDelete, "/v1/cluster/members/{node}", "remove-member", "Remove a lost node from the cluster"),
		func(ctx context.Context, in *removeInput) (*output[core.Applied], error) {
			if state.IsUnknownNode(s.State.View(), in.Node) {
				applied, err := s.Operations.RemoveUnknownNode(ctx, s.meta(ctx, in.WriteInput, "cluster.remove"), in.Node)
				if err != nil {
					return nil, s.problem(ctx, err)
				}
				return &output[core.Applied]{Body: applied}, nil
			}
			return answer(ctx, s, func(m Membership) (core.Applied, error) {
				receipt, err := m.Remove(ctx, s.meta(ctx, in.WriteInput, "cluster.remove"), in.Node, in.Force)
				return core.Applied{Receipt: receipt}, err
			})
		})
}

// clusterInit begins a cluster on a standalone node.
func (s *server) clusterInit(ctx context.Context, in *initInput) (*joined, error) {
	m, err := s.membership(ctx)
	if err != nil {
		return nil, err
	}
	out, err := m.Init(ctx, s.meta(ctx, in.WriteInput, "cluster.init"))
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &joined{Body: out}, nil
}

// clusterJoin refuses: a node that can join answers with the handler of NewSetup.
func (s *server) clusterJoin(ctx context.Context, _ *joinInput) (*joined, error) {
	return nil, s.problem(ctx, core.Errorf(core.CodeConflict, "node %q already has a state or is a member", s.Node).
		WithHint("a node joins with an empty data directory"))
}

func (s *server) membership(ctx context.Context) (Membership, error) {
	if s.Membership == nil {
		return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "node %q is standalone, not a member of a cluster", s.Node).
			WithHint("give instard a cluster block in its configuration: cluster { listen = \"10.0.0.1:4748\" }"))
	}
	return s.Membership, nil
}

func answer[T any](ctx context.Context, s *server, do func(Membership) (T, error)) (*output[T], error) {
	m, err := s.membership(ctx)
	if err != nil {
		return nil, err
	}
	value, err := do(m)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[T]{Body: value}, nil
}

// Certificates has the commands on certificates. A Membership may lack them.
type Certificates interface {
	RenewCertificate(ctx context.Context, meta core.Meta, node string) (core.Receipt, error)
	RotateAuthority(ctx context.Context, meta core.Meta) (core.Receipt, error)
}

// registerCertificates registers the commands on the certificates of members.
func (s *server) registerCertificates(api huma.API) {
	huma.Register(api, op(http.MethodPost, "/v1/cluster/members/{node}/certificate", "renew-certificate", "Replace a member's certificate now"),
		func(ctx context.Context, in *struct {
			WriteInput
			Node string `path:"node" maxLength:"63"`
		},
		) (*output[core.Applied], error) {
			return s.withCertificates(ctx, func(c Certificates) (core.Receipt, error) {
				return c.RenewCertificate(ctx, s.meta(ctx, in.WriteInput, "cluster.renew"), in.Node)
			})
		})
	huma.Register(api, op(http.MethodPost, "/v1/cluster/authority", "rotate-authority", "Replace the cluster's CA; the status of the cluster shows the progress"),
		func(ctx context.Context, in *struct{ WriteInput }) (*output[core.Applied], error) {
			return s.withCertificates(ctx, func(c Certificates) (core.Receipt, error) {
				return c.RotateAuthority(ctx, s.meta(ctx, in.WriteInput, "cluster.rotate"))
			})
		})
}

func (s *server) withCertificates(ctx context.Context, do func(Certificates) (core.Receipt, error)) (*output[core.Applied], error) {
	return answer(ctx, s, func(m Membership) (core.Applied, error) {
		c, ok := m.(Certificates)
		if !ok {
			return core.Applied{}, core.Errorf(core.CodeUnsupported, "node %q cannot replace certificates", s.Node)
		}
		receipt, err := do(c)
		return core.Applied{Receipt: receipt}, err
	})
}
