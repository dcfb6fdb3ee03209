package cluster

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// lookUpEvery is how often a member resolves the host names of all members. It needs their IPs after an election, and
// DNS may be dead by then.
const lookUpEvery = 30 * time.Second

// keepIPs saves the IPs of the members' host names until ctx ends, so that this node can also start without DNS.
func (c *Cluster) keepIPs(ctx context.Context) {
	members := c.cfg.State.Watch(core.KindMember)
	defer members.Stop()
	for {
		ips := map[string]netip.Addr{}
		for name, host := range c.cfg.Mesh.LookUpMembers(ctx) {
			if host.IP.IsValid() {
				ips[name] = host.IP
			}
		}
		if err := c.saveIPs(ips); err != nil {
			c.log.Warn("cannot save the IPs of the members", "error", err)
		}

		select {
		case <-ctx.Done():
			return
		case <-time.After(lookUpEvery):
		case <-members.Changed():
			members.Take()
			_ = retry.Pause(ctx, retryEvery) // so that the registry has the new member
		}
	}
}

func (c *Cluster) saveIPs(ips map[string]netip.Addr) error {
	c.mu.Lock()
	isSaved := c.record == nil || maps.Equal(c.record.IPs, ips)
	c.mu.Unlock()
	if isSaved {
		return nil
	}
	return c.updateRecord(func(r *Record) { r.IPs = ips })
}

// unresolvedNames returns the value of core.Replica.Unresolved.
func (c *Cluster) unresolvedNames() string {
	var names []string
	for name, host := range c.cfg.Mesh.Hosts() {
		if host.Failure != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// unresolvedIn returns the members whose lookups fail, and the host names that they fail for.
func unresolvedIn(s *core.ClusterStatus) (nodes, names []string) {
	for i := range s.Members {
		if r := s.Members[i].Replica; r != nil && r.Unresolved != "" {
			nodes = append(nodes, s.Members[i].Member.Name)
			names = append(names, strings.Fields(r.Unresolved)...)
		}
	}
	slices.Sort(names)
	return nodes, slices.Compact(names)
}

const dnsHint = "repair DNS, or add the names to /etc/hosts"

func dnsRisks(s *core.ClusterStatus, add addRisk) {
	nodes, names := unresolvedIn(s)
	if len(nodes) == 0 {
		return
	}
	add(core.ProblemDNS, core.SeverityWarning, "",
		core.Hintf("%s; until then, members use the IPs that they last knew", dnsHint),
		"DNS does not resolve %s on %s", english.And(names), english.And(nodes))
}
