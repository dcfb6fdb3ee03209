package rollout_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/scale"
)

// Requests wait only while one of them can start an instance.
func TestScheduleWithoutInstancesHoldsNoRequests(t *testing.T) {
	friday := func(hour int) time.Time { return time.Date(2026, 1, 2, hour, 0, 0, 0, time.UTC) }
	night := core.ScaleSchedule{Name: "night", From: "Fri 02:00", To: "Fri 06:00", Zone: "UTC", Max: new(0)}
	for _, tt := range []struct {
		now, wake time.Time
		holds     bool
	}{
		{friday(1), friday(2), true},
		{friday(2), friday(6), false},
		{friday(6), friday(2).AddDate(0, 0, 7), true},
	} {
		spec := specOf("web")
		route := core.Route{
			Format: core.Format, Name: "web", Service: "web", Generation: 5, Spec: spec.Routes[0],
			Pools: []core.Pool{{Revision: 1, Weight: 100}},
		}
		if !tt.holds {
			route.Hold = new(core.DefaultHold)
		}
		scaling := core.Scaling{
			Service: "web", Spec: core.ScaleSpec{Max: 3, Mode: core.ScaleActs, Schedules: []core.ScaleSchedule{night}},
		}
		d := rollout.Plan(rollout.View{
			Seq: 9, Service: core.Service{Name: "web", Active: 1, Revision: 1, Revisions: 1}, Specs: map[int]*core.Spec{1: spec},
			Scaling: &scaling, Schedules: scale.Schedules{Spec: &scaling.Spec},
			Routes: []rollout.Route{{Route: route}},
		}, tt.now)
		if len(d.Routes) != 1 || (d.Routes[0].Hold != nil) != tt.holds || !d.Wake.Equal(tt.wake) {
			t.Errorf("at %s: the routes are %+v, and the planner wakes at %s; want a hold: %t, and %s",
				tt.now, d.Routes, d.Wake, tt.holds, tt.wake)
		}
	}
}
