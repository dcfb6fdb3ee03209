package features

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/node/uploads"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/server/accessapi"
	"github.com/instarhq/instar/core/server/clusterapi"
	"github.com/instarhq/instar/core/server/deployapi"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/server/statusapi"
	"github.com/instarhq/instar/core/state"
)

// API has the parts that the handlers of the API call. Routes calls none of them, so the zero value is sufficient for
// the OpenAPI document.
type API struct {
	Node     Node
	State    *state.State
	Store    statusapi.Log
	Problems *problems.Finder
	Now      func() time.Time
	Steady   func() time.Time // the clock of schedules and deadlines

	Engine     Engine
	Tasks      deployapi.TaskCommands
	Nodes      clusterapi.NodeCommands
	Waiting    func(v *state.View, service string) core.Waits // what the planner of a service waits for
	Output     deployapi.Output
	SecretKeys deployapi.SecretKeys
	Measured   Measured
	Uploads    *uploads.Store

	Membership clusterapi.Membership      // nil: the node is standalone
	SignClient accessapi.ClientSigner     // nil: the node is standalone
	SSO        accessapi.IdentityProvider // nil: the configuration has none

	Addresses func(context.Context) []core.AddressView // asks the members; nil: the node is standalone

	Features Set
}

// Node describes the node that answers.
type Node struct {
	Name    string
	Version string        // of instard
	Origin  func() string // name/cluster-id/generation of the log
	Leader  func() string // the leader's node name, or empty
	Waiting func() string // what the replica waits for; empty: it is current

	Metrics     http.Handler
	Diagnostics func(ctx context.Context, w io.Writer) error
	Observe     func(ctx context.Context, r core.Route) []core.RouteObservation // reads a route from its data planes
}

// Measured reads the measurements of all nodes.
type Measured struct {
	Load    func(ctx context.Context, services []string, from, to time.Time) (measure.Load, error)
	Query   func(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error)
	Interim func(ctx context.Context, rollout string) (core.Verdict, error)
}

// Engine has the commands of deploy.Engine that the API calls.
type Engine interface {
	deployapi.SetCommands
	deployapi.ServiceCommands
	deployapi.RolloutCommands
	deployapi.InstanceCommands
	deployapi.RebalanceCommands
	deployapi.EnvironmentCommands
	deployapi.SecretCommands
	clusterapi.AddressCommands
}

// Routes returns all operations of the API.
func Routes(a API) []route.Route {
	all := slices.Concat(a.deployRoutes(), a.clusterRoutes(), a.statusRoutes())
	for _, f := range a.Features.list() {
		all = append(all, f.Routes()...)
	}
	return all
}

func (a *API) views() deployapi.Views {
	return deployapi.Views{Problems: a.Problems, Waiting: a.Waiting, Now: a.Now}
}

func (a *API) addresses(ctx context.Context) []core.AddressView {
	if a.Addresses == nil {
		return state.StandaloneAddresses(a.State.View())
	}
	return a.Addresses(ctx)
}

func (a *API) deployRoutes() []route.Route {
	sessions := &deployapi.Sessions{Node: a.Node.Name, State: a.State, Commands: a.Tasks, Output: a.Output}
	return slices.Concat(
		deployapi.Sets{Commands: a.Engine, Origin: a.Node.Origin, Query: a.Measured.Query, Now: a.Now}.Routes(),
		deployapi.Services{State: a.State, Views: a.views(), Commands: a.Engine, Volumes: a.Features.Volumes}.Routes(),
		deployapi.Rollouts{State: a.State, Views: a.views(), Commands: a.Engine, Interim: a.Measured.Interim}.Routes(),
		deployapi.Instances{State: a.State, Commands: a.Engine, Output: a.Output}.Routes(),
		deployapi.Rebalancing{Commands: a.Engine}.Routes(),
		deployapi.Traffic{State: a.State, Observe: a.Node.Observe}.Routes(),
		deployapi.Environments{State: a.State, Commands: a.Engine}.Routes(),
		deployapi.Tasks{State: a.State, Commands: a.Tasks, Output: a.Output, Now: a.Now}.Routes(),
		deployapi.Secrets{State: a.State, Commands: a.Engine, Keys: a.SecretKeys}.Routes(),
		sessions.Routes(),
		a.Uploads.Routes(),
	)
}

func (a *API) clusterRoutes() []route.Route {
	n := &a.Node
	tokens := &accessapi.Tokens{Node: n.Name, State: a.State, Origin: n.Origin, SignClient: a.SignClient, Now: a.Now}
	return slices.Concat(
		clusterapi.Members{
			Node: n.Name, State: a.State, Membership: a.Membership, Commands: a.Nodes, Problems: a.Problems,
			Copies: a.Features.Volumes.Copies, Restores: a.Features.Backup.Backups.RestoreRisks,
		}.Routes(),
		clusterapi.Nodes{
			State: a.State, Commands: a.Nodes, Problems: a.Problems, Leader: n.Leader, Steady: a.Steady,
			Addresses: a.addresses,
		}.Routes(),
		clusterapi.Addresses{State: a.State, Commands: a.Engine, Ask: a.addresses}.Routes(),
		clusterapi.Targets{State: a.State, Now: a.Now}.Routes(),
		clusterapi.Probes{Node: n.Name, Version: n.Version, State: a.State, Leader: n.Leader, Waiting: n.Waiting}.Routes(),
		accessapi.SignIn{Node: n.Name, State: a.State, Provider: a.SSO, Now: a.Now}.Routes(),
		tokens.Routes(),
	)
}

func (a *API) statusRoutes() []route.Route {
	n := &a.Node
	return slices.Concat(
		statusapi.Status{
			Node: n.Name, Version: n.Version, Origin: n.Origin, Leader: n.Leader,
			State: a.State, Views: a.views(), Problems: a.Problems, Copies: a.Features.Volumes.Copies,
		}.Routes(),
		statusapi.Drift{State: a.State, Problems: a.Problems, Now: a.Now}.Routes(),
		statusapi.Load{State: a.State, Measure: a.Measured.Load, Query: a.Measured.Query, Now: a.Now}.Routes(),
		statusapi.Metrics{Own: n.Metrics, Query: a.Measured.Query, Diagnostics: n.Diagnostics, Now: a.Now}.Routes(),
		statusapi.Changes{Store: a.Store, Now: a.Now}.Routes(),
	)
}
