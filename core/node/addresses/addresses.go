// Package addresses tells the driver "keepalived" which floating addresses this node may hold, and how fit it is for
// that. It chooses no holder: plugins/traffic/keepalived/DESIGN.md explains how the nodes agree on one.
package addresses

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/subnet"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// lookEvery must be well below the time of a move, so that a change for all nodes moves nothing.
	lookEvery = 200 * time.Millisecond
	// behindLimit is how long a node may lack a route that others have.
	behindLimit = 10 * time.Second
	// A preference lasts for preferFor after the last contact with the leader, and is renewed every renewEvery.
	preferFor  = 15 * time.Second
	renewEvery = 5 * time.Second
	// callLimit limits a call of the driver or of the leader.
	callLimit = 15 * time.Second
)

// Node configures the driver of one node. All fields are required.
type Node struct {
	Name         string
	State        *state.State
	Current      func(context.Context) error // returns when the replica has all that the leader has
	Heard        func() time.Time            // when the leader last accepted a heartbeat
	IsStopping   func() bool                 // whether the machine shuts down
	IsRelayStuck func() bool                 // whether this node's relay does not answer
	Configure    func(context.Context, vrrp.Settings) error
	Logger       hclog.Logger
}

// Run keeps the settings of the driver current until ctx ends. It changes nothing before the node has reached the
// leader, because the address or the node itself may have been removed while it was down.
func (n *Node) Run(ctx context.Context) error {
	for {
		call, cancel := context.WithTimeout(ctx, callLimit)
		err := n.Current(call)
		cancel()
		if err == nil {
			return n.State.RunUnfrozen(ctx, n.follow)
		}
		if err := retry.Pause(ctx, lookEvery); err != nil {
			return err
		}
	}
}

func (n *Node) follow(ctx context.Context, view func() *state.View) error {
	declared := n.State.Watch(core.KindAddress)
	defer declared.Stop()
	var applied *vrrp.Settings
	var s situation
	var assessed *state.View
	inStep := time.Now()
	pause := retry.Backoff{First: time.Second, Most: callLimit}
	for {
		v, now := view(), time.Now()
		if v != assessed || len(s.addresses) == 0 {
			s, assessed = assess(v, n.Name, now), v
		}
		if !s.isBehind {
			inStep = now
		}
		wanted := n.settings(&s, now.Sub(inStep) > behindLimit)
		var next <-chan time.Time
		if len(state.AddressIPs(v)) > 0 {
			next = time.After(lookEvery)
		}
		if !reflect.DeepEqual(&wanted, applied) {
			applied = &wanted
			if n.configure(ctx, wanted) {
				pause.Reset()
			} else {
				applied, next = nil, time.After(pause.Next())
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-declared.Changed():
			declared.Take()
		case <-next:
		}
	}
}

func (n *Node) settings(s *situation, isOutdated bool) vrrp.Settings {
	// A stuck relay makes the routes of the other nodes fail, so they count as outdated. This node must rank below them.
	isUnfit := n.IsStopping() || n.IsRelayStuck()
	settings := vrrp.Settings{
		Addresses: s.addresses, Probes: s.probes, Yield: s.isDrained, Outdated: isOutdated, Leaving: isUnfit,
	}
	if s.hasOutcast {
		settings.PreferUntil = n.Heard().Truncate(renewEvery).Add(preferFor).Unix()
	}
	return settings
}

func (n *Node) configure(ctx context.Context, settings vrrp.Settings) (succeeded bool) {
	call, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	err := n.Configure(call, settings)
	if err != nil && ctx.Err() == nil {
		n.Logger.Warn("cannot configure the floating addresses; retrying", "error", err)
	}
	return err == nil
}

// AwaitMove returns when this machine holds no floating address, or when no other node has taken them in time.
func AwaitMove(ctx context.Context, r state.Reader) {
	ctx, cancel := context.WithTimeout(ctx, vrrp.MoveLimit)
	defer cancel()
	isHeld := func(ip string) bool { return slices.Contains(subnet.Floating(), ip) }
	for slices.ContainsFunc(state.AddressIPs(r), isHeld) {
		if retry.Pause(ctx, lookEvery) != nil {
			return
		}
	}
}
