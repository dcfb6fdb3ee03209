package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
)

// Under Compose, a container can be called as soon as it runs, and depends_on waits only for that. instar waits until
// it is healthy. So services that need each other in a circle would never start.

// findPeers opens such circles.
func (c *converter) findPeers() {
	type need struct{ from, to *service }
	var circular []need
	for _, s := range c.services {
		for _, other := range c.services {
			if c.needsRunning(s, other) && c.leadsTo(other, s, map[*service]bool{}) {
				circular = append(circular, need{s, other})
			}
		}
	}

	for _, n := range circular {
		if _, waits := n.from.DependsOn[n.to.Name]; waits {
			delete(n.from.DependsOn, n.to.Name)
			n.from.mentions = append(n.from.mentions, c.hostNames(n.from, n.to)...)
			c.note(n.from.key("depends_on", n.to.Name), "they start together, because %s may need it to become healthy",
				n.to.Name)
		}

		if n.from.hasHealthTest() && n.to.hasHealthTest() {
			n.to.isEarly = true
			c.note(n.to.key("healthcheck"), "its ports are early, because it and its callers may need each other to "+
				"become healthy. Calls do not wait while it starts. If they only share variables, remove early")
		}
	}
}

// needsRunning reports whether a service may not become healthy before another one runs. A service that waits until the
// other is healthy does not count: that would be a deadlock under Compose, too, if the circle were real.
func (c *converter) needsRunning(s, other *service) bool {
	if dependency, waits := s.DependsOn[other.Name]; waits {
		return dependency.Condition == types.ServiceConditionStarted
	}
	if c.knownImage(s).isStore && !c.knownImage(other).isStore {
		return false // it only shares the variables of its clients
	}

	isMentioned := func(name string) bool { return slices.Contains(s.mentions, name) }
	return s != other && s.hasHealthTest() && slices.ContainsFunc(c.hostNames(s, other), isMentioned)
}

// leadsTo reports whether a service needs a goal, also through others.
func (c *converter) leadsTo(s, goal *service, seen map[*service]bool) bool {
	seen[s] = true
	return s == goal || slices.ContainsFunc(c.services, func(next *service) bool {
		return !seen[next] && c.needsRunning(s, next) && c.leadsTo(next, goal, seen)
	})
}

func (s *service) hasHealthTest() bool {
	isOff := slices.Index(s.healthTest(), "NONE") == 0
	return s.HealthCheck != nil && !s.HealthCheck.Disable && !isOff
}
