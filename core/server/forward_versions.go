package server

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

// checkLeaderKnows returns an error that names an older leader, if that does not know a request or a field of it. From
// the leader's own answer, a client would conclude that this node needs an upgrade.
func (f *Forwarding) checkLeaderKnows(leader string, r *http.Request, answer *bufferedAnswer) error {
	var p Problem
	isProblem := answer.status >= http.StatusBadRequest && json.Unmarshal(answer.body, &p) == nil
	if !isProblem || f.Describe == nil {
		return nil
	}

	own, other := f.Describe(f.Node), f.Describe(leader)
	mayBeOlder := other.Level < own.Level || other.Level == own.Level && other.Version != own.Version
	isKnownHere := route.RequestOf(r.Context()).Operation.ID != ""

	// Released versions have no codes for these two cases.
	var what string
	switch {
	case isKnownHere && strings.HasPrefix(p.Detail, "there is no "+r.Method+" /"):
		what = "this request (" + r.Method + " " + r.URL.Path + ")"
	case mayBeOlder && strings.Contains(p.Detail, "unexpected property"):
		what = "a part of this request (" + p.Detail + ")"
	default:
		return nil
	}
	return core.Errorf(core.CodeUnsupported, "the leader %s has version %s and does not know %s; node %s has version %s",
		leader, other.Version, what, f.Node, own.Version).WithObject(core.KindNode, leader).
		WithHint("upgrade instard on %s; `%s` shows the versions of all nodes", leader, core.Command("cluster status"))
}
