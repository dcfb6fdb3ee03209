package agent_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// guardingTraffic knows allow once it is upgraded, and cannot change the route that is stuck.
type guardingTraffic struct {
	*traffic
	upgraded atomic.Bool
	stuck    atomic.Value
}

func (d *guardingTraffic) Describe(ctx context.Context) (sdk.Description, error) {
	desc, err := d.traffic.Describe(ctx)
	if d.upgraded.Load() {
		desc.Capabilities = append(desc.Capabilities, sdk.CapAllow)
	}
	return desc, err
}

func (d *guardingTraffic) Apply(ctx context.Context, route sdk.Route) error {
	if d.stuck.Load() == route.ID {
		return sdk.Unavailable(0, "stuck")
	}
	return d.traffic.Apply(ctx, route)
}

func (d *guardingTraffic) Remove(ctx context.Context, id string, generation uint64, drain time.Duration) error {
	if d.stuck.Load() == id {
		return sdk.Unavailable(0, "stuck")
	}
	return d.traffic.Remove(ctx, id, generation, drain)
}

func newGuardingNode(t *testing.T) (n *node, d *guardingTraffic, guarded core.Route) {
	n = makeNode(t)
	d = &guardingTraffic{traffic: n.traffic}
	n.host.traffic, n.bubble = d, true
	n.start()
	n.deploy(revision(nil), "web-1")
	guarded = route(5, pool(100, "web-1"))
	guarded.Spec.Filters = &core.Filters{Allow: []string{"10.0.0.0/8"}}
	return n, d, guarded
}

func TestOlderDriverServesNoGuardedRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, d, guarded := newGuardingNode(t)
		n.putRoute(route(1, pool(100, "web-1")))
		n.putRoute(guarded)
		n.after(time.Minute)
		seen, err := d.Observe(t.Context(), "shop")
		if err != nil || len(seen.Pools) > 0 || !strings.Contains(n.routeStatus().Failure, `lacks the capability "allow"`) {
			t.Errorf("the driver has %+v (%v), and the status is %+v", seen, err, n.routeStatus())
		}
		d.upgraded.Store(true)
		n.after(time.Minute)
		status := n.routeStatus()
		if status.Generation != guarded.Generation || status.Failure != "" {
			t.Errorf("after the upgrade: %+v", status)
		}
	})
}

func TestGuardedRouteComesFirstAndLeavesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, d, admin := newGuardingNode(t)
		d.upgraded.Store(true)
		admin.Name, admin.Spec.Name, admin.Spec.Path = "admin", "admin", "/admin"
		for _, step := range []struct {
			generation uint64
			removed    bool
			stuck      string
			want       []string
		}{
			{5, false, "admin", nil},
			{5, false, "", []string{"admin", "shop"}},
			{6, true, "shop", []string{"admin", "shop"}},
			{6, true, "", nil},
		} {
			d.stuck.Store(step.stuck)
			n.update(func(tx *state.Tx) {
				for _, r := range []core.Route{admin, route(0, admin.Pools...)} {
					r.Generation, r.Removed = step.generation, step.removed
					state.Routes.Put(tx, r.Name, r)
				}
			})
			n.after(time.Minute)
			got, err := d.List(t.Context())
			slices.Sort(got)
			if err != nil || !slices.Equal(got, step.want) {
				t.Errorf("%+v: the driver has %v (%v)", step, got, err)
			}
		}
	})
}
