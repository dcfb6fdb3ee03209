package setup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// needsPackage reports whether the machine lacks the offered package.
func (m *machine) needsPackage() bool { return m.isIncomplete || m.offer.installed != m.offer.version }

// runsInstalled reports whether the daemon of a member has the version of the program on its disk.
func runsInstalled(status *core.ClusterStatus, m *machine) bool {
	member := memberOf(status, m.name)
	return member != nil && member.Replica != nil && member.Replica.Version == m.version
}

// planUpgrade returns the machines that do not run the offered package yet, in the order of their upgrade.
func planUpgrade(status *core.ClusterStatus, machines []*machine) (pending []*machine, _ error) {
	refusals := []error{checkDistinct(machines)}
	for _, m := range machines {
		if err := checkUpgradable(status, m); err != nil {
			refusals = append(refusals, fmt.Errorf("%s: %w", m.destination, err))
		} else if m.needsPackage() || !runsInstalled(status, m) {
			pending = append(pending, m)
		}
	}
	if err := errors.Join(refusals...); err != nil {
		return nil, err
	}
	slices.SortStableFunc(pending, func(a, b *machine) int { return restartRank(status, a) - restartRank(status, b) })
	if len(pending) == 0 || !pending[0].isRunning {
		return pending, nil
	}
	for _, member := range status.Members {
		if err := checkReady(status, member.Member.Name); err != nil && member.Member.Pool == "" {
			return nil, fmt.Errorf("an upgrade needs all members, but %w", err)
		}
	}
	return pending, nil
}

// restartRank orders workers, followers and the leader. A node that is down comes first: the last run may have failed
// there.
func restartRank(status *core.ClusterStatus, m *machine) int {
	member := memberOf(status, m.name)
	return slices.Index([]bool{!m.isRunning, !member.Voter, !member.Leader, true}, true)
}

func checkUpgradable(status *core.ClusterStatus, m *machine) error {
	switch err := m.offer.check(); {
	case m.membership == nil || memberOf(status, m.name) == nil:
		return errors.New("it is not a member of the cluster; `instar cluster up` adds it")
	case err != nil:
		return err
	case m.offer.installed == "":
		return errors.New("its instar was not installed from a package of this format")
	case m.offer.isOlder && m.isRunning: // a node that does not start may go back
		return fmt.Errorf("it has version %s, so %s would be a downgrade", m.offer.installed, m.offer.version)
	}
	return nil
}

// checkTargets returns an error if a target of a node works less well than the same target of a reference.
func checkTargets(node, reference *core.Node) error {
	for _, t := range node.Targets {
		isWorse := slices.ContainsFunc(reference.Targets, func(r core.Target) bool {
			// A healthy target has a reason if its new driver has failed, and the old one runs.
			return r.Kind == t.Kind && r.Driver == t.Driver && r.Name == t.Name &&
				r.Healthy && (!t.Healthy || r.Reason == "" && t.Reason != "")
		})
		if isWorse {
			return fmt.Errorf("%s %s %q on %s: %s", t.Kind, t.Driver, t.Name, node.Name, t.Reason)
		}
	}
	return nil
}
