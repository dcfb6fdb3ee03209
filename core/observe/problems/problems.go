// Package problems finds what needs an operator, and what services wait for. Each problem is a core.Risk.
// Finder.List is the one list that the status and the console show, and that Loop records for events and metrics.
//
// A token with limited reads sees only the problems of its services, so a problem of one service is a serviceRisk.
package problems

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/platform/clock"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Finder finds the problems, as one node sees them.
type Finder struct {
	Node         string
	Leader       func() string    // the leader's node name, or empty
	Heard        func() time.Time // when this node last had a leader
	Now          func() time.Time
	Steady       func() time.Time                     // the clock of schedules and deadlines
	LostSecrets  func(*state.View) []string           // the names of the secrets whose keys are missing
	CanRebalance func() bool                          // whether a rebalance would move instances
	Unread       func(context.Context) []core.Risk    // the services with metrics that cannot be read
	Hosts        func(context.Context) []hosts.Report // asks the nodes about their machines
	// Members asks the members of the cluster; nil: the node is standalone.
	Members func(context.Context) (core.ClusterStatus, error)
	LogTime func() time.Time // of the newest record; nil: not known

	movable movable
}

// AsOf returns when this node's state was last known to be current; zero: it is current, as there is a leader.
func (f *Finder) AsOf() time.Time {
	if f.Leader() != "" {
		return time.Time{}
	}
	return f.Heard().UTC().Round(0)
}

// BlockedBy returns what all services wait for, such as a leader; empty: nothing.
func (f *Finder) BlockedBy(v *state.View) string {
	switch {
	case !f.AsOf().IsZero():
		return "a leader: changes and replacements need one (instar cluster status)"
	case state.IsFrozen(v):
		return "the approval of the recovery: nothing changes before (instar recovery show)"
	}
	return ""
}

// WaitsFor returns what a service waits for to have its desired instances; empty: nothing, or not known.
func (f *Finder) WaitsFor(v *state.View, svc *core.Service) string {
	if why := f.BlockedBy(v); why != "" {
		return why
	}
	if why := cmp.Or(targets.WhyPaused(v, svc.Name), targets.WhyUndeleted(v, svc)); why != "" {
		return why
	}
	if held, is := state.HeldBy(v, svc); is && held.Instance != "" {
		return fmt.Sprintf("node %s, which is %s: %s may still run there, and no other instance may run beside it",
			held.Node.Node, held.Node.Text(), held.Instance)
	}
	if waits := planning.AwaitedAfterRestore(v, svc); len(waits) > 0 {
		return strings.Join(waits, "; ")
	}
	if svc.Unplaced != nil {
		return "room for " + unplaced(svc.Unplaced)
	}
	if state.EnsembleOf(v, svc.Name) != nil {
		return planning.AwaitedTurn(v, svc.Name, f.Now())
	}
	return ""
}

// unplaced returns a text such as "2 instances: wanted 2, room for 0: …".
func unplaced(u *core.Unplaced) string {
	return english.Count(u.Instances, "instance") + ": " + u.Reason
}

// blocking returns the problems that stop all changes. The other problems cannot be solved before them.
func (f *Finder) blocking(v *state.View) []core.Risk {
	var out []core.Risk
	if since := f.AsOf(); !since.IsZero() {
		out = append(out, risk(core.ProblemNoLeader, core.SeverityCritical,
			core.Hintf("`%s` names the missing voters, and what to do", core.Command("cluster status")),
			"no leader since %s: no changes and no replacements, and this status is from then",
			since.Format("2006-01-02 15:04:05 MST")))
	}
	if state.IsFrozen(v) {
		out = append(out, risk(core.ProblemRecovery, core.SeverityCritical,
			core.Hintf("`%s` lists what was found; then: %s; %s", core.Command("recovery show"),
				core.Command("recovery approve"), core.WrongRestoreHint),
			"the cluster was restored: no changes and no replacements until the recovery is approved"))
	}
	return out
}

// clockRisk returns a risk if this node's clock was corrected by so much that schedules would need long to follow it.
func (f *Finder) clockRisk() []core.Risk {
	offset := f.Steady().Sub(f.Now())
	if offset.Abs() <= clock.MaxStep {
		return f.logClockRisk()
	}
	return []core.Risk{
		about(f.Node, risk(core.ProblemClock, core.SeverityWarning,
			core.Hintf("if the clock is right now, restart instard there; instances keep running"),
			"the clock of %s was set while instard ran: schedules and deadlines are %s the clock",
			f.Node, clock.DescribeOffset(offset))),
	}
}

// risk returns a problem of the cluster, or of several services.
func risk(code core.ProblemCode, severity core.Severity, hint core.Hint, format string, args ...any) core.Risk {
	r := core.Risk{Code: code, Severity: severity, Message: fmt.Sprintf(format, args...)}
	r.SetHint(hint)
	return r
}

// serviceRisk returns a problem of one service.
func serviceRisk(
	service string, code core.ProblemCode, severity core.Severity, hint core.Hint, format string, args ...any,
) core.Risk {
	r := risk(code, severity, hint, format, args...)
	r.Service = service
	return r
}

// nodeRisk returns a problem of one node.
func nodeRisk(
	node string, code core.ProblemCode, severity core.Severity, hint core.Hint, format string, args ...any,
) core.Risk {
	r := risk(code, severity, hint, format, args...)
	r.Node = node
	return r
}

// about gives a problem its subject, which distinguishes it from others with the same code.
func about(subject string, r core.Risk) core.Risk {
	r.Subject = subject
	return r
}

// because continues the message of a problem with what the problem of a node says, too.
func because(r core.Risk, cause string) core.Risk {
	r.Brief = r.Message
	r.Message += cause
	return r
}

// criticalIf returns the severity of a problem that is a warning until something has stopped.
func criticalIf(hasStopped bool) core.Severity {
	if hasStopped {
		return core.SeverityCritical
	}
	return core.SeverityWarning
}

// listSome returns a text such as "web, api, shop and 4 more". It names a fourth one instead of "and 1 more".
func listSome(names []string) string {
	if len(names) == 4 {
		return strings.Join(names, ", ")
	}
	return english.Some(names, 3)
}
