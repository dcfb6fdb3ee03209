package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

const (
	maxVoters = 5
	maxSkew   = time.Minute // between the clocks of two machines
)

// step is something that up does on a machine.
type step string

// The steps, in their order.
const (
	stepInstall   step = "install"
	stepPrograms  step = "programs"
	stepValidate  step = "validate"
	stepConfigure step = "configure"
	stepCheck     step = "check"
	stepStart     step = "start"
	stepInit      step = "init"
	stepJoin      step = "join"
)

var allSteps = []step{stepInstall, stepPrograms, stepValidate, stepConfigure, stepCheck, stepStart, stepInit, stepJoin}

// upPlan is what up does. It is also the output for programs.
type upPlan struct {
	Cluster string     `json:"cluster"`
	Nodes   []nodePlan `json:"nodes"` // the first one creates the cluster, or lets the others join
	Context string     `json:"context,omitempty"`

	settings *configurer // nil: no directory was given
}

type nodePlan struct {
	Node    string    `json:"node"`
	SSH     string    `json:"ssh"`
	Address string    `json:"address"`
	Role    core.Role `json:"role"`
	Steps   []step    `json:"steps"`
	Lacks   []string  `json:"lacks,omitempty"` // packages, before the steps

	machine *machine
	change  *nodeChange // nil: it does not get its configuration from a directory
}

// upPlanner computes the plan from facts.
type upPlanner struct {
	name    string              // of the cluster; empty: any
	network netip.Prefix        // invalid: the addresses of ssh
	status  *core.ClusterStatus // nil: no member answers

	installsPrograms bool

	first  *machine
	voters int // so far
}

func (p *upPlanner) plan(machines []*machine) (*upPlan, error) {
	if err := checkDistinct(machines); err != nil {
		return nil, err
	}
	machines = slices.SortedStableFunc(slices.Values(machines), func(a, b *machine) int { return rank(a) - rank(b) })
	p.first = machines[0]
	if p.first.membership != nil && !p.first.isVoter() {
		return nil, fmt.Errorf("%s is a worker; list a voter of its cluster, too", p.first.destination)
	}
	p.name = cmp.Or(p.name, fixedClusterName(p.first), "main")
	if p.status != nil {
		for _, member := range p.status.Members {
			if member.Member.Role == core.RoleVoter {
				p.voters++
			}
		}
	}
	out := &upPlan{Cluster: p.name}
	var refusals []error
	for _, m := range machines {
		node, err := p.planNode(m)
		if err == nil && slices.ContainsFunc(out.Nodes, func(n nodePlan) bool { return n.Address == node.Address }) {
			err = fmt.Errorf("another machine has the address %s, too; name their common network with -network CIDR",
				node.Address)
		}
		if err != nil {
			refusals = append(refusals, fmt.Errorf("%s: %w", m.destination, err))
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out, errors.Join(refusals...)
}

// markWitness marks the machine with a name, or with a destination of ssh.
func markWitness(machines []*machine, name string) error {
	withoutUser := func(destination string) string { return destination[strings.LastIndex(destination, "@")+1:] }
	i := slices.IndexFunc(machines, func(m *machine) bool {
		return m.name == name || withoutUser(m.destination) == withoutUser(name)
	})
	switch {
	case i < 0:
		return fmt.Errorf("-witness names %q, which is not among the machines; list it, too", name)
	case len(machines) == 1:
		return errors.New("a witness needs other voters; list one of them, too")
	}

	// It has no volumes, routes or containers. It needs restic, because it may lead while a backup is due.
	machines[i].isWitness = true
	machines[i].lacks = slices.DeleteFunc(machines[i].lacks, func(program string) bool { return program != "restic" })
	return nil
}

// checkWitness refuses a witness that would not be one.
func (p *upPlanner) checkWitness(m *machine) error {
	switch {
	case !m.isWitness:
	case m.config.address != "" && m.config.hasCompute:
		return fmt.Errorf("it cannot be a witness, because %s has targets; drain it if it is a member, and remove its "+
			"blocks compute and traffic", configFile)
	case m.membership == nil && p.voters >= maxVoters, m.membership != nil && !m.isVoter():
		return errors.New("it cannot be a witness, because it would be a worker, which has no vote")
	}
	return nil
}

// rank is lowest for the machine that the others must join.
func rank(m *machine) int {
	return slices.Index([]bool{
		m.isVoter() && m.isRunning, m.isVoter(), m.membership != nil, m.hasStore, !m.isWitness, true,
	}, true)
}

// fixedClusterName returns the only name that the cluster of a machine can have; empty: any.
func fixedClusterName(m *machine) string {
	switch {
	case m.membership != nil:
		return m.membership.Name
	case m.isEdited || m.hasStore:
		return m.config.cluster
	}
	return ""
}

func (p *upPlanner) planNode(m *machine) (n nodePlan, err error) {
	n = nodePlan{Node: m.name, SSH: m.destination, Role: core.RoleVoter, Steps: []step{}, Lacks: m.lacks, machine: m}
	if err := cmp.Or(p.checkSystem(m), p.checkMembership(m), p.checkWitness(m)); err != nil {
		return n, err
	}
	n.Address, err = p.address(m)
	if err != nil {
		return n, err
	}
	if !m.hasInstar() {
		if err := m.offer.check(); err != nil {
			return n, err
		}
		n.Steps = append(n.Steps, stepInstall)
	}
	if p.installsPrograms && len(m.lacks) > 0 {
		n.Steps = append(n.Steps, stepPrograms)
	}
	if m.config.address == "" {
		if m.isEdited {
			return n, fmt.Errorf("%s was edited, so it is not replaced. Add these lines to it:\n"+
				"  cluster { listen = %q }\n  api { listen = \":%d\" } # or set listen in its api block",
				configFile, n.Address, apiPort)
		}
		n.Steps = append(n.Steps, stepConfigure)
	}
	// A daemon that is not a member yet may still run with an earlier configuration.
	if m.membership == nil || !m.isRunning {
		n.Steps = append(n.Steps, stepCheck, stepStart)
	}
	switch {
	case m.membership != nil:
		n.Role = cmp.Or(m.membership.Role, core.RoleVoter)
		return n, nil
	case m == p.first:
		n.Steps = append(n.Steps, stepInit)
	default:
		n.Steps = append(n.Steps, stepJoin)
	}
	if p.voters >= maxVoters {
		n.Role = core.RoleWorker
	} else {
		p.voters++
	}
	return n, nil
}

func (p *upPlanner) checkSystem(m *machine) error {
	switch skew := (m.clock - p.first.clock).Abs(); {
	case !m.hasSystemd:
		return errors.New("it does not run systemd; set it up by hand, as docs/operation/cluster.md describes")
	case core.CheckName("node", m.name) != nil || m.name == "localhost":
		return fmt.Errorf("%q cannot be the name of a node; change it with: hostnamectl set-hostname NAME", m.name)
	case skew > maxSkew:
		return fmt.Errorf("its clock differs from that of %s by %s; run on both: timedatectl set-ntp true",
			p.first.name, skew.Round(time.Second))
	}
	return nil
}

func (p *upPlanner) checkMembership(m *machine) error {
	reset := fmt.Sprintf("to let it join, stop instard there, run instard teardown -data-dir %s, and move that "+
		"directory away with its volumes", m.config.dataDir)
	hasLeader := p.status != nil && p.status.Leader != ""
	isKnown := hasLeader && memberOf(p.status, m.name) != nil
	switch name := fixedClusterName(m); {
	case m.membership != nil && (m.membership.Phase == "left" || hasLeader && !isKnown):
		return errors.New("it has left its cluster, or was removed; " + reset)
	case m.membership == nil && m.hasStore && m != p.first:
		return errors.New("it has run alone, and has data of its own; " + reset)
	case name != "" && name != p.name:
		return fmt.Errorf("its cluster has the name %q, not %q", name, p.name)
	case m.membership == nil && isKnown:
		return fmt.Errorf("the cluster already has a member %s; if this machine replaces it, first run: "+
			"instar cluster remove %[1]s", m.name)
	case m.membership == nil && p.first.membership != nil && !hasLeader:
		return errors.New("it cannot join while the cluster has no leader; first run this command with only the members")
	}
	return nil
}

// address returns where the other members reach a machine.
func (p *upPlanner) address(m *machine) (string, error) {
	if m.config.address != "" {
		at, err := netip.ParseAddrPort(m.config.address) // it may be a host name
		if err == nil && p.network.IsValid() && !p.network.Contains(at.Addr()) {
			return "", fmt.Errorf("its address %s is not in %s; change it in %s, and restart instard", at, p.network, configFile)
		}
		return m.config.address, nil
	}
	if !p.network.IsValid() {
		if !m.reachedAt.IsGlobalUnicast() {
			return "", errors.New("ssh does not reach it at an address that other machines can use; give -network CIDR")
		}
		return netip.AddrPortFrom(m.reachedAt, clusterPort).String(), nil
	}
	for _, prefix := range m.addresses {
		if p.network.Contains(prefix.Addr()) {
			return netip.AddrPortFrom(prefix.Addr(), clusterPort).String(), nil
		}
	}
	return "", fmt.Errorf("it has no address in %s; it has %v", p.network, m.addresses)
}
