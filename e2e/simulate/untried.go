package simulate

import (
	"slices"
	"strings"
)

// untried knows the services that the operator has broken while they were scaled to 0. No rollout could try that
// change, so instar could not refuse it.
type untried struct {
	stopped, broken []string
}

// begin notes a command that is typed. It can break a service even if it fails for another one.
func (u *untried) begin(s Step) {
	for _, service := range u.stopped {
		crashes := func(d declaration) bool { return d.service == service && d.has("crash") }
		isWrongSecret := teamOf(s.Input) == teamOf(service) && strings.HasSuffix(s.Input, "-wrong")
		if isWrongSecret || slices.ContainsFunc(declarationsOf(s), crashes) {
			u.broken = union(u.broken, service)
		}
	}
}

// succeed notes a command that has exited with 0.
func (u *untried) succeed(s Step) {
	if !s.has("scale") {
		return
	}

	u.stopped = slices.DeleteFunc(u.stopped, s.has)
	if s.has("0") {
		u.stopped = append(u.stopped, s.service())
	}
}
