package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// upgradeResult is the output for programs.
type upgradeResult struct {
	Version string   `json:"version"` // of the package
	Nodes   []string `json:"nodes"`   // that did not run it before
}

func (s *session) upgrade(ctx context.Context) (err error) {
	listed := s.c.Args().Slice()
	if isPackage(s.c.Args().First()) {
		s.file, err = readPackage(listed[0])
		if err != nil {
			return err
		}
		listed = listed[1:]
	}

	machines, status, err := s.findMembers(ctx, listed)
	if err != nil {
		return err
	}
	if err := s.fetchPackages(ctx, machines, "instar cluster upgrade PACKAGE"); err != nil {
		return err
	}

	pending, err := planUpgrade(status, machines)
	if err == nil {
		err = s.checkUpgraded(ctx, machines, pending)
	}
	if err != nil {
		return withHint(err, nothingChanged)
	}
	result := upgradeResult{Version: machines[0].offer.version, Nodes: namesOf(pending)}
	s.Say("cluster %q\n", machines[0].membership.Name)
	for _, m := range pending {
		s.Say("  ~ %s   %s → %s   ssh %s\n", s.Style.Bold(m.name), m.offer.installed, m.offer.version, m.destination)
	}
	if others := unlisted(status, machines); len(others) > 0 {
		s.Say("    not listed, and so not upgraded: %s\n", english.And(others))
	}
	s.printPools(status, "the new package in its image")
	if len(pending) > 0 {
		if s.c.Bool("plan") {
			return s.Show(s.c, result, func() error { return nil })
		}
		if err := s.Confirm(s.c, "Upgrade these nodes, one after the other?"); err != nil {
			return err
		}
		if err := s.upgradeAll(ctx, machines); err != nil {
			return withHint(err, "the upgrade has stopped. Remove the cause; the same command then continues, also with a "+
				"newer package. If instard does not start on a machine, this takes it back: "+
				"instar cluster upgrade OLD_PACKAGE MACHINE")
		}
	}
	return s.Done(s.c, result, "version %s runs on %s", result.Version, english.And(namesOf(machines)))
}

func namesOf(machines []*machine) []string {
	names := []string{}
	for _, m := range machines {
		names = append(names, m.name)
	}
	return names
}

// unlisted returns the members that are not among the machines.
func unlisted(status *core.ClusterStatus, machines []*machine) (names []string) {
	for _, member := range status.Members {
		if member.Member.Pool == "" && !slices.Contains(namesOf(machines), member.Member.Name) {
			names = append(names, member.Member.Name)
		}
	}
	return names
}

// printPools says that the machines of pools are left out, and what changes them instead. status may be nil.
func (s *session) printPools(status *core.ClusterStatus, remedy string) {
	if status == nil {
		return
	}
	pools := map[string]bool{}
	for _, member := range status.Members {
		pools[member.Member.Pool] = true
	}
	delete(pools, "")
	for _, pool := range slices.Sorted(maps.Keys(pools)) {
		s.Say("    the machines of the pool %s are left out: apply it with %s\n", pool, remedy)
	}
}

// findMembers inspects the machines of the command line, or else all members.
func (s *session) findMembers(ctx context.Context, listed []string) ([]*machine, *core.ClusterStatus, error) {
	if len(listed) == 0 {
		return s.findSavedMembers(ctx, strings.TrimSpace("list the machines: instar cluster upgrade "+s.c.Args().First()))
	}
	destinations, err := remote.Destinations(listed)
	if err != nil {
		return nil, nil, err
	}
	machines, err := s.inspectAll(ctx, destinations)
	if err != nil {
		return nil, nil, withHint(err, nothingChanged)
	}
	status, err := s.upgradeStatus(ctx, machines)
	return machines, status, err
}

func (s *session) findSavedMembers(ctx context.Context, listMachines string) ([]*machine, *core.ClusterStatus, error) {
	example := listMachines + " ops@n1 n2 n3"
	login, err := connect.ChosenLogin(s.c)
	if err != nil {
		return nil, nil, err
	}
	if len(login.SSH) == 0 {
		return nil, nil, ui.Usage("no context of instar cluster up is in use").WithHint("%s", example)
	}
	// A machine that was removed from the cluster need not answer.
	machines, failures := s.inspectAll(ctx, slices.Sorted(maps.Values(login.SSH)))
	status, err := s.clusterStatus(ctx, machines)
	if err != nil {
		return nil, nil, withHint(errors.Join(failures, err), example)
	}
	machines = slices.DeleteFunc(machines, func(m *machine) bool { return memberOf(status, m.name) == nil })
	if missing := unlisted(status, machines); len(missing) > 0 {
		for _, m := range machines {
			listMachines += " " + m.destination
		}
		err := fmt.Errorf("the context has no working ssh destination for %s", english.And(missing))
		return nil, nil, withHint(errors.Join(failures, err), nothingChanged+"; to go on without, "+listMachines)
	}
	return machines, status, nil
}

// upgradeStatus is clusterStatus. If instard runs on none of the machines, it describes them as unreachable members.
func (s *session) upgradeStatus(ctx context.Context, machines []*machine) (*core.ClusterStatus, error) {
	status := &core.ClusterStatus{}
	for _, m := range machines {
		if m.isRunning {
			return s.clusterStatus(ctx, machines)
		}
		status.Members = append(status.Members, core.MemberView{Member: core.Member{Name: m.name}})
	}
	return status, nil
}

// checkUpgraded keeps a repeated run from spreading a version that has broken drivers or services. How the targets
// of the upgraded nodes worked before is not known any more, so it compares them with those of the next node.
func (s *session) checkUpgraded(ctx context.Context, machines, pending []*machine) (err error) {
	next := &core.Node{}
	if len(pending) > 0 {
		if !pending[0].isRunning {
			return nil // the others may have no leader without it
		}
		next, err = s.describeNode(ctx, pending[0])
		if err != nil {
			return err
		}
	}
	for _, m := range machines {
		if slices.Contains(pending, m) {
			continue
		}
		err := s.checkDone(ctx, m, next)
		if err == nil && len(pending) > 0 {
			err = s.checkServicesOf(ctx, m)
		}
		if err != nil {
			return fmt.Errorf("the upgrade of %s is not complete: %w\nto upgrade other machines anyway, list only them",
				m.name, err)
		}
	}
	return nil
}

// describeNode returns a node as its own replica has it.
func (s *session) describeNode(ctx context.Context, m *machine) (*core.Node, error) {
	view, err := ask[core.NodeView](ctx, s, m, "node", "show", m.name)
	if err != nil {
		return nil, err
	}
	if view.Node == nil {
		return nil, fmt.Errorf("%s has not described itself yet", m.name)
	}
	return view.Node, nil
}

// upgradeAll plans again before each node, because the leader can change and members can fail.
func (s *session) upgradeAll(ctx context.Context, machines []*machine) error {
	var done []*machine
	for {
		var pending []*machine
		err := s.await(ctx, "the cluster", func(ctx context.Context) error {
			status, err := s.upgradeStatus(ctx, machines)
			if err == nil {
				pending, err = planUpgrade(status, machines)
			}
			return err
		})
		if err != nil || len(pending) == 0 {
			return err
		}
		m := pending[0]
		if slices.Contains(done, m) {
			return fmt.Errorf("%s does not keep running version %s", m.name, m.offer.version)
		}
		if err := s.upgradeNode(ctx, m); err != nil {
			return err
		}
		s.Say("%s: ready with version %s\n", m.name, m.version)
		done = append(done, m)
	}
}

// upgradeNode upgrades a machine, and updates its facts.
func (s *session) upgradeNode(ctx context.Context, m *machine) (err error) {
	before, served := &core.Node{}, follow.Served{}
	if m.isRunning {
		before, err = s.describeNode(ctx, m)
		if err != nil {
			return err
		}
		services, err := s.listServices(ctx, m)
		if err != nil {
			return err
		}
		served = follow.ServedNow(services)
	}
	if m.needsPackage() {
		s.Say("%s: install instar %s\n", m.name, m.offer.version)
		if err := s.install(ctx, m); err != nil {
			return err
		}
	}
	// The package does not start a daemon that is down, and the policy of a machine can forbid its restart.
	_, err = s.shell.Run(ctx, m.destination, remote.Script{Title: "systemctl restart instard", Text: `
if systemctl is-active --quiet instard &&
  [ "/proc/$(systemctl show -p MainPID --value instard)/exe" -ef "$(command -v instard)" ]; then exit; fi
` + restartScript})
	if err != nil {
		return err
	}
	fresh, err := s.inspect(ctx, m.destination)
	if err != nil {
		return err
	}
	*m = *fresh

	err = s.await(ctx, m.name, func(ctx context.Context) error { return s.checkDone(ctx, m, before) })
	if err != nil {
		return err
	}
	return s.awaitServices(ctx, m, served)
}

// checkDone returns why a node is not done with its upgrade.
func (s *session) checkDone(ctx context.Context, m *machine, before *core.Node) error {
	status, err := ask[core.ClusterStatus](ctx, s, m, "cluster", "status")
	if err != nil {
		return err
	}
	if err := checkReady(status, m.name); err != nil {
		return err
	}
	if !runsInstalled(status, m) {
		return fmt.Errorf("it does not run version %s", m.version)
	}
	outdated := s.checkDrivers(ctx, m) // first, so that the health below is that of the new drivers
	node, err := s.describeNode(ctx, m)
	if err != nil {
		return err
	}
	// The new daemon writes this record through the leader. A replica that has it also has all earlier ones.
	if node.Version != m.version {
		return errors.New("it has not caught up with the leader")
	}
	return cmp.Or(checkTargets(node, before), outdated)
}

// checkDrivers returns an error while an old driver of the package runs. instard replaces them after its start.
func (s *session) checkDrivers(ctx context.Context, m *machine) error {
	drivers, err := ask[[]core.DriverView](ctx, s, m, "driver", "list")
	if err != nil {
		return err
	}
	for _, view := range *drivers {
		d := &view.Driver
		isRunning := slices.ContainsFunc(view.Targets, func(t core.NodeTarget) bool { return t.Target.Healthy })
		if d.Node != m.name || path.Dir(d.Path) != "/usr/bin" || !isRunning {
			continue
		}
		sum, err := s.shell.Run(ctx, m.destination,
			remote.Script{Title: "read " + d.Path, Text: `sha256sum "$1"`, Args: []string{d.Path}})
		if err != nil {
			return err
		}
		if !strings.HasPrefix(sum, d.SHA256) {
			return fmt.Errorf("the old %s driver %s still runs; see instar driver list", d.Kind, d.Name)
		}
	}
	return nil
}
