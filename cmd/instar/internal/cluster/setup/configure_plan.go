package setup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

const renderedComment = "# Written by instar cluster configure. Change its directory, not this file."

// want sets the configuration that a node gets.
func (n *nodeChange) want(all settings.Settings) {
	n.wanted, n.changes = all, settings.Compare(n.Current, all)
	n.wantedText, n.origins = all.Render(renderedComment)
}

// wantPrevious makes a node take its last change back.
func (n *nodeChange) wantPrevious() (err error) {
	n.reverts, n.wantedText = true, n.trials.Last().Before
	n.wanted, err = settings.Parse("the earlier file of "+n.Name, n.wantedText)
	n.changes = settings.Compare(n.Current, n.wanted)
	return err
}

// plan returns the nodes that change, in their order.
func (r *configurer) plan(ctx context.Context) ([]*nodeChange, error) {
	for _, n := range r.nodes {
		r.run = max(r.run, n.trials.Last().Run)
	}

	choose := r.planDirectory
	if r.dir == nil {
		choose = r.planUndo
	}
	pending, err := choose(ctx)
	if err != nil {
		return nil, err
	}

	var refused refusals
	for _, n := range pending {
		refused.add(n, r.checkChange(ctx, n))
	}
	if r.status != nil {
		slices.SortStableFunc(pending, func(a, b *nodeChange) int {
			return restartRank(r.status, a.machine) - restartRank(r.status, b.machine)
		})
	}
	return pending, refused.err()
}

func (r *configurer) planUndo(context.Context) (pending []*nodeChange, _ error) {
	if r.run == "" {
		return nil, errors.New("the machines keep no change of instar cluster configure that could be undone")
	}

	for _, n := range r.nodes {
		n.wanted = n.Current
		if n.trials.Last().Run != r.run {
			continue
		}
		if err := n.wantPrevious(); err != nil {
			return nil, err
		}
		pending = append(pending, n)
	}
	return pending, nil
}

func (r *configurer) planDirectory(ctx context.Context) (pending []*nodeChange, _ error) {
	if err := r.dir.CheckNodes(append(namesOf(machinesOf(r.nodes)), r.unlisted()...)); err != nil {
		return nil, err
	}

	for _, n := range r.nodes {
		wanted, err := r.dir.For(n.Node)
		if err != nil {
			return nil, err
		}
		n.want(wanted)

		n.restartReason, err = r.findRestartReason(ctx, n)
		if err != nil {
			return nil, err
		}
		if len(n.changes) > 0 || n.restartReason != "" {
			pending = append(pending, n)
		}
	}

	// The rest of an interrupted run belongs to it, so that -undo takes both back.
	number, fingerprint, _ := strings.Cut(r.run, "-")
	isRepeated := slices.ContainsFunc(pending, func(n *nodeChange) bool { return n.trials.Last().Run == r.run })
	if fingerprint != r.dir.Fingerprint() || isRepeated {
		last, _ := strconv.ParseInt(number, 10, 64) // there may be none
		r.run = fmt.Sprintf("%012d-%s", max(time.Now().Unix(), last+1), r.dir.Fingerprint())
	}
	return pending, nil
}

// findRestartReason returns why a node does not run what its file says; empty: it does.
func (r *configurer) findRestartReason(ctx context.Context, n *nodeChange) (string, error) {
	if !n.isRunning {
		return "it does not run", nil
	}
	node, err := r.describeNode(ctx, n.machine)
	if err != nil {
		return "", err
	}

	edited, _ := strconv.ParseFloat(n.Stamp, 64) // date has printed it
	if int64(edited) > node.Started.Unix() && !slices.Equal(n.text, n.trials.Known) {
		return "its file was edited after its start", nil
	}
	if slices.ContainsFunc(n.Current.Pins(), func(pin settings.Pin) bool { return !runsPin(n.Name, pin, r.mask) }) {
		return "a pinned driver does not run", nil
	}
	return "", nil
}

func (r *configurer) checkChange(ctx context.Context, n *nodeChange) error {
	switch {
	case !n.hasSystemd:
		return errors.New("the machine does not run systemd; edit its file, and restart instard")
	case !n.canTry:
		return fmt.Errorf("instar %s cannot undo a change by itself; first run: instar cluster upgrade PACKAGE", n.version)
	case n.arguments != "" && !strings.Contains(n.arguments+" ", configFile+" "):
		return fmt.Errorf("instard does not read %s; it runs as: %s", configFile, n.arguments)
	}

	if err := r.checkEdits(n); err != nil {
		return err
	}
	return errors.Join(r.checkIdentity(n), r.checkRemovedTargets(ctx, n))
}

// checkEdits refuses to replace a setting that the directory has never seen.
func (r *configurer) checkEdits(n *nodeChange) error {
	if r.c.Bool("overwrite") || r.dir != nil && r.dir.HasSeen(n.Node) {
		return nil
	}

	var lost []string
	for _, edit := range settings.Compare(n.Known, n.Current) {
		name := edit.Setting().Path()
		if slices.ContainsFunc(n.changes, func(c settings.Change) bool { return c.Setting().Path() == name }) {
			lost = append(lost, name)
		}
	}
	if len(lost) == 0 {
		return nil
	}

	hint := "to replace that, add -overwrite"
	if r.dir != nil {
		hint += "; to keep it: " + r.commandLine("-pull", n.destination)
	}
	return fmt.Errorf("%s was edited on the machine: %s\n  %s", configFile, english.Some(lost, 5), hint)
}

// checkIdentity refuses a change with which instard would start as another node.
func (r *configurer) checkIdentity(n *nodeChange) (problems error) {
	for _, c := range n.changes {
		s := c.Setting()
		switch name := s.Path(); {
		case name == "node.name" && c.After != nil && slices.Equal(s.Strings(), []string{n.Name}):
		case name == "data_dir", name == "node.name":
			problems = errors.Join(problems, r.refuse(n, c, "%s cannot change", name))
		case name == "cluster" && s.Name == "":
			problems = errors.Join(problems, r.refuse(n, c,
				"the cluster block cannot be added or removed; see instar cluster up, and instar cluster leave"))
		}
	}
	return problems
}

func (r *configurer) refuse(n *nodeChange, c settings.Change, format string, args ...any) error {
	if n.reverts {
		return fmt.Errorf(format, args...)
	}
	return r.dir.PlaceOf(n.Node, c).Errorf(format, args...)
}

// checkRemovedTargets refuses to remove a target with instances or routes, which nothing could manage afterwards.
func (r *configurer) checkRemovedTargets(ctx context.Context, n *nodeChange) (problems error) {
	for _, c := range n.changes {
		isRemoval := c.After == nil && c.Before.Name == "" && c.Before.Target() != ""
		if !isRemoval || r.c.Bool("force") {
			continue
		}

		users, err := r.findUsers(ctx, n, c.Before.Target())
		if err != nil {
			return err
		}
		if len(users) > 0 {
			problems = errors.Join(problems, r.refuse(n, c, "the target %s would be removed, but is in use by %s; "+
				"first move or delete these services, or add -force", c.Before.Target(), english.Some(users, 5)))
		}
	}
	return problems
}

// findUsers returns the services that need a target of a node.
func (r *configurer) findUsers(ctx context.Context, n *nodeChange, target string) (users []string, _ error) {
	m := firstRunning(machinesOf(r.nodes))
	if m == nil {
		return nil, fmt.Errorf("instard does not run, so it is unknown whether %s is in use; -force removes it", target)
	}

	isShared := slices.ContainsFunc(r.mask, func(d core.Driver) bool {
		return path.Join(string(d.Kind), d.Name) == path.Dir(target) && d.Scope == core.ScopeCluster
	})
	isKept := slices.ContainsFunc(r.nodes, func(o *nodeChange) bool { return slices.Contains(o.wanted.Targets(), target) })
	if isShared && isKept {
		return nil, nil
	}

	instances, err := ask[[]core.InstanceView](ctx, r.session, m, "instance", "list")
	if err != nil {
		return nil, err
	}
	for _, view := range *instances {
		i := &view.Instance
		if path.Join(string(core.DriverCompute), i.Driver, i.Target) == target && (isShared || i.Node == n.Name) {
			users = append(users, i.Service)
		}
	}

	services, err := r.listServices(ctx, m)
	for _, view := range services {
		if !isKept && scalesBy(view.Scaling, target) {
			users = append(users, view.Service.Name)
		}
		for _, route := range view.Routes {
			// A route without a target uses all targets of its driver.
			used := path.Join(string(core.DriverTraffic), route.Driver, route.Target)
			if strings.HasPrefix(target+"/", used+"/") {
				users = append(users, view.Service.Name)
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users), err
}

// scalesBy reports whether a query of a service's scaling names a metrics target, as NAME or as DRIVER/NAME.
func scalesBy(scaling *core.ScalingView, target string) bool {
	if scaling == nil || !strings.HasPrefix(target, string(core.DriverMetrics)+"/") {
		return false
	}

	names := func(m core.Measured) bool { return strings.HasSuffix(target, "/"+m.Source) }
	return slices.ContainsFunc(scaling.Spec.Targets, func(t core.ScaleTarget) bool { return names(t.Measured) }) ||
		slices.ContainsFunc(scaling.Spec.Steps, func(s core.ScaleStep) bool { return names(s.Measured) })
}

// refusals lists each message once, with the nodes that have given it.
type refusals []refusal

type refusal struct {
	message string
	nodes   []string
}

func (all *refusals) add(n *nodeChange, err error) {
	if err == nil {
		return
	}

	at := slices.IndexFunc(*all, func(r refusal) bool { return r.message == err.Error() })
	if at < 0 {
		at, *all = len(*all), append(*all, refusal{message: err.Error()})
	}
	(*all)[at].nodes = append((*all)[at].nodes, n.Name)
}

func (all *refusals) err() (joined error) {
	for _, r := range *all {
		slices.Sort(r.nodes)
		joined = errors.Join(joined, fmt.Errorf("%s: %s", english.And(r.nodes), r.message))
	}
	return joined
}
