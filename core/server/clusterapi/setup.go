package clusterapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

type initInput struct {
	route.WriteInput
	Body struct {
		Name string `json:"name,omitempty" maxLength:"63" doc:"The new cluster's name; default: the configured one"`
	}
}

type joinInput struct {
	route.WriteInput
	Body struct {
		Token string `json:"token" maxLength:"4096" doc:"The text from instar cluster token create"`
	}
}

// A node has these operations before it is a member and afterwards, with different handlers.
var (
	initOperation = route.Operation{
		ID: "cluster-init", Path: "POST /v1/cluster/init",
		Summary: "Begin a cluster on this node",
		Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbClusterInit, Runs: route.OnReceiver,
	}
	joinOperation = route.Operation{
		ID: "cluster-join", Path: "POST /v1/cluster/join",
		Summary: "Make this node a member of a cluster",
		Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbClusterJoin, Runs: route.OnReceiver,
	}
)

// Setup has the operations of a node that is not a member of a cluster yet.
type Setup struct {
	Node    string
	Version string        // of instard
	Waiting func() string // what the node waits for
	// Init begins a cluster, Join joins one. Both return when the node is a member.
	Init func(ctx context.Context, name string) (core.Joined, error)
	Join func(ctx context.Context, token string) (core.Joined, error)
}

// Routes returns the operations.
func (h Setup) Routes() []route.Route {
	health := func(context.Context, *struct{}) (Health, error) {
		return Health{Live: true, Node: h.Node, Version: h.Version, Waiting: h.Waiting()}, nil
	}
	return append(healthRoutes(health, h.Waiting),
		route.Write(initOperation, func(ctx context.Context, _ core.Meta, in *initInput) (core.Joined, error) {
			return h.Init(ctx, in.Body.Name)
		}),
		route.Write(joinOperation, func(ctx context.Context, _ core.Meta, in *joinInput) (core.Joined, error) {
			return h.Join(ctx, in.Body.Token)
		}),
	)
}
