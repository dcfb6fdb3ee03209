// Package clusterapi has the operations of the API on the machines of a cluster: members, nodes, drivers and health.
package clusterapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/observe/losses"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/server/route"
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
	RenewCertificate(ctx context.Context, meta core.Meta, node string) (core.Receipt, error)
	RotateAuthority(ctx context.Context, meta core.Meta) (core.Receipt, error)
}

// Members has the operations on the members of the cluster.
type Members struct {
	Node       string
	State      *state.State
	Membership Membership // nil: this node is standalone
	Commands   NodeCommands
	Problems   *problems.Finder
	Copies     func(context.Context) []core.VolumeReplicaView // asks the members for the ages of their copies
	Restores   func(context.Context) []core.Risk              // asks the nodes whether they could restore their data
}

type tokenInput struct {
	route.WriteInput
	Body core.JoinTokenRequest
}

type leaveInput struct {
	route.WriteInput
	Body struct {
		Drain bool `json:"drain,omitempty" doc:"Replace the node's instances on other nodes first"`
	}
}

type removeInput struct {
	route.WriteInput
	Node  string `path:"node" maxLength:"63"`
	Force bool   `query:"force" doc:"Also a reachable node"`
}

type revokeTokenInput struct {
	route.WriteInput
	Token string `path:"token" maxLength:"64"`
}

// tokenListBody has its name from the OpenAPI document.
type tokenListBody struct {
	Items []core.JoinToken `json:"items"`
}

// Routes returns the operations.
func (h Members) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "cluster-status", Path: "GET /v1/cluster/status",
			Summary: "Leader and members, with risks",
			Roles:   route.Everyone, Scope: route.NoService, Shows: []core.Kind{core.KindCluster, core.KindLease},
		}, h.status),
		route.JSON(route.Operation{
			ID: "cluster-check", Path: "GET /v1/cluster/check",
			Summary: "What the loss of each node would cost, and the age of backups",
			Roles:   route.AdminsAndAuditors, Scope: route.WholeCluster,
		}, h.check),
		route.Write(initOperation, ofMember(h, h.init)),
		route.Write(joinOperation, h.join),
		route.JSON(route.Operation{
			ID: "list-join-tokens", Path: "GET /v1/cluster/tokens",
			Summary: "Valid join tokens",
			Roles:   route.AdminsAndAuditors, Scope: route.WholeCluster, Shows: []core.Kind{core.KindJoinToken},
		}, h.listTokens),
		route.Write(route.Operation{
			ID: "create-join-token", Path: "POST /v1/cluster/tokens",
			Summary: "Create a token for machines to join; only this answer has its text",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbJoinTokenCreate,
			DuringRecovery: true,
		}, ofMember(h, h.createToken)),
		route.Write(route.Operation{
			ID: "revoke-join-token", Path: "DELETE /v1/cluster/tokens/{token}",
			Summary: "Revoke a join token",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbJoinTokenRevoke,
			DuringRecovery: true,
		}, ofMember(h, h.revokeToken)),
		route.Write(route.Operation{
			ID: "cluster-leave", Path: "POST /v1/cluster/leave",
			Summary: "Make this node leave the cluster permanently",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbClusterLeave, Runs: route.OnReceiver,
			DuringRecovery: true,
		}, ofMember(h, h.leave)),
		route.Write(route.Operation{
			ID: "remove-member", Path: "DELETE /v1/cluster/members/{node}",
			Summary: "Remove a lost node from the cluster",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbClusterRemove,
			DuringRecovery: true,
		}, h.remove),
		route.Write(route.Operation{
			ID: "renew-certificate", Path: "POST /v1/cluster/members/{node}/certificate",
			Summary: "Replace a member's certificate now",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbClusterRenew,
			DuringRecovery: true,
		}, ofMember(h, h.renewCertificate)),
		route.Write(route.Operation{
			ID: "rotate-authority", Path: "POST /v1/cluster/authority",
			Summary: "Replace the cluster's CA; the status of the cluster shows the progress",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbClusterRotate,
			DuringRecovery: true,
		}, ofMember(h, h.rotateAuthority)),
	}
}

// command is the handler of a write.
type command[I, O any] = func(context.Context, core.Meta, *I) (O, error)

// ofMember returns a handler that refuses a standalone node.
func ofMember[I, O any](h Members, handle command[I, O]) command[I, O] {
	if h.Membership != nil {
		return handle
	}
	return func(context.Context, core.Meta, *I) (none O, _ error) { return none, h.errStandalone() }
}

func (h Members) errStandalone() error {
	return core.Errorf(core.CodeUnsupported, "node %q is standalone, not a member of a cluster", h.Node).
		WithHint("give instard a cluster block in its configuration: cluster { listen = \"10.0.0.1:4748\" }")
}

func (h Members) status(ctx context.Context, _ *struct{}) (core.ClusterStatus, error) {
	if h.Membership == nil {
		return core.ClusterStatus{}, h.errStandalone()
	}
	status, err := h.Membership.Status(ctx)
	if err == nil {
		status.Risks = h.Problems.ListWith(ctx, h.State.View(), &status).For(route.ReaderOf(ctx))
	}
	return status, err
}

func (h Members) check(ctx context.Context, _ *struct{}) (core.ClusterCheck, error) {
	if h.Membership == nil {
		risks := losses.CheckStandalone(h.State.View(), h.Node, h.Problems.Now())
		return core.ClusterCheck{Risks: append(risks, h.Restores(ctx)...)}, nil
	}
	status, err := h.Membership.Status(ctx)
	if err != nil {
		return core.ClusterCheck{}, err
	}
	facts := losses.Facts{Status: &status, Copies: h.Copies(ctx), View: h.State.View(), Now: h.Problems.Now()}
	return core.ClusterCheck{Risks: append(losses.Check(&facts), h.Restores(ctx)...)}, nil
}

// init begins a cluster with the state of this node.
func (h Members) init(ctx context.Context, meta core.Meta, _ *initInput) (core.Joined, error) {
	return h.Membership.Init(ctx, meta)
}

// join refuses: a node that can join has the operations of Setup.
func (h Members) join(context.Context, core.Meta, *joinInput) (core.Joined, error) {
	return core.Joined{}, core.Errorf(core.CodeConflict, "node %q already has a state or is a member", h.Node).
		WithHint("a node joins with %s", aside.NewDataDir)
}

func (h Members) listTokens(context.Context, *struct{}) (tokenListBody, error) {
	if h.Membership == nil {
		return tokenListBody{}, h.errStandalone()
	}
	return tokenListBody{Items: h.Membership.Tokens()}, nil
}

func (h Members) createToken(ctx context.Context, meta core.Meta, in *tokenInput) (core.JoinTokenView, error) {
	return h.Membership.CreateToken(ctx, meta, in.Body)
}

func (h Members) revokeToken(ctx context.Context, meta core.Meta, in *revokeTokenInput) (core.Applied, error) {
	return applied(h.Membership.RevokeToken(ctx, meta, in.Token))
}

func (h Members) leave(ctx context.Context, meta core.Meta, in *leaveInput) (core.Applied, error) {
	if err := h.Membership.Leave(ctx, meta, in.Body.Drain); err != nil {
		return core.Applied{}, err
	}
	return core.Applied{Warnings: nodes.EffectsOfRemoval(h.State.View(), h.Node)}, nil
}

func (h Members) remove(ctx context.Context, meta core.Meta, in *removeInput) (core.Applied, error) {
	if state.IsUnknownNode(h.State.View(), in.Node) {
		return h.Commands.RemoveUnknownNode(ctx, meta, in.Node)
	}
	if h.Membership == nil {
		return core.Applied{}, h.errStandalone()
	}

	warnings := nodes.EffectsOfRemoval(h.State.View(), in.Node)
	receipt, err := h.Membership.Remove(ctx, meta, in.Node, in.Force)
	return core.Applied{Receipt: receipt, Warnings: warnings}, err
}

func (h Members) renewCertificate(ctx context.Context, meta core.Meta, in *changeNodeInput) (core.Applied, error) {
	return applied(h.Membership.RenewCertificate(ctx, meta, in.Node))
}

func (h Members) rotateAuthority(ctx context.Context, meta core.Meta, _ *route.WriteInput) (core.Applied, error) {
	return applied(h.Membership.RotateAuthority(ctx, meta))
}

func applied(receipt core.Receipt, err error) (core.Applied, error) {
	return core.Applied{Receipt: receipt}, err
}
