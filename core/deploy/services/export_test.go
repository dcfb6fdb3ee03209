package services

import (
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// Views gives the controller's incremental view of a service's instances, and the whole one to compare.
func Views(st *state.State) (incremental, whole func(*state.View, string) []rollout.Instance, refresh func()) {
	v := newViews(st.Watch())
	incremental = func(view *state.View, service string) []rollout.Instance {
		return v.instances(view, view.Seq(), service, 0)
	}
	whole = func(view *state.View, service string) []rollout.Instance { return planning.Instances(view, service, 0) }
	return incremental, whole, v.refresh
}
