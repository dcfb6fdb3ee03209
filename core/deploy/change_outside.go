package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Services take over data that instar does not manage: as a source (here), or as the original of a managed volume
// (change_adoptions.go). Its former program must stop before the apply, so the plan checks everything else.

// DataFinder asks a node about data outside of instar.
type DataFinder interface {
	FindData(ctx context.Context, node string, q volumedir.Query) (volumedir.Outside, error)
}

// foundVolume is a volume whose node is known before it has an instance.
type foundVolume struct {
	service  string
	declared core.VolumeSpec
	node     string
	original string // empty: it has a source
	number   int    // of the stored volume, when the nodes were asked
}

// takeover is the state of findOutsideData.
type takeover struct {
	*attempt
	caller   *proposal
	needed   map[disk]int64 // bytes for the originals so far
	refusals []*core.Error
	writers  []*core.Error // they refuse only the apply
}

type disk struct {
	node   string
	device uint64
}

// answer is what one node has said.
type answer struct {
	volumedir.Outside
	node   string
	mayRun bool // the service meets its constraints
	err    error
}

// findOutsideData asks the nodes about sources and originals. It names all problems at once, because many need a
// restart of instard.
func findOutsideData(ctx context.Context, a *attempt) error {
	if a.engine.data == nil {
		return nil
	}

	t := &takeover{attempt: a, caller: newProposal(ctx, a.Meta), needed: map[disk]int64{}}
	for i := range a.Set.Services {
		if err := t.findOriginals(ctx, &a.Set.Services[i]); err != nil {
			return err
		}
	}
	for i := range a.Set.Services {
		t.findSources(ctx, &a.Set.Services[i])
	}

	if len(t.refusals) > 0 || a.onlyPlan {
		return joinRefusals(t.refusals)
	}
	return joinRefusals(t.writers)
}

func joinRefusals(all []*core.Error) error {
	if len(all) == 0 {
		return nil
	}

	var messages, hints []string
	for _, e := range all {
		messages = append(messages, e.Message)
		if e.Hint != "" && !slices.Contains(hints, e.Hint) {
			hints = append(hints, e.Hint)
		}
	}
	joined := *all[0]
	joined.Message, joined.Hint = strings.Join(messages, ". Also, "), strings.Join(hints, "; ")
	return &joined
}

func (t *takeover) refuse(service, hint, format string, args ...any) {
	t.refusals = append(t.refusals, errOutside(service, format, args...).WithHint("%s", hint))
}

func errOutside(service, format string, args ...any) *core.Error {
	return core.Errorf(core.CodeInvalid, format, args...).WithObject(core.KindService, service)
}

func (t *takeover) warn(service, format string, args ...any) {
	t.warnings[service] = append(slices.Clip(t.warnings[service]), fmt.Sprintf(format, args...))
}

// awaitWriters names the foreign containers that must end before the apply.
func (t *takeover) awaitWriters(service string, found *answer) {
	if len(found.Writers) == 0 {
		return
	}

	what, remedy := found.DescribeWriters()
	t.warn(service, "%s on node %s; before you apply, %s", what, found.node, remedy)
	t.writers = append(t.writers, errOutside(service, "%s on node %s, which service %q takes over",
		what, found.node, service).WithHint("%s", remedy))
}

// ask asks each node with the service's driver about the source of v. only limits that to one node; empty: all.
func (t *takeover) ask(ctx context.Context, d *core.Declared, v core.VolumeSpec, only string, measures bool) []answer {
	compute := d.Spec.Compute
	targets := slices.DeleteFunc(slices.Clone(planning.ComputeTargets(t.r)), func(target place.Target) bool {
		return target.Driver != compute.Driver || target.Name != cmp.Or(compute.Target, target.Name) ||
			target.Node != cmp.Or(only, target.Node)
	})

	answers := make([]answer, len(targets))
	var group sync.WaitGroup
	for i, target := range targets {
		target.Healthy, target.Closed = true, ""
		request := place.Request{Count: 1, Driver: compute.Driver, Constraints: d.Spec.Constraints}
		places, _ := place.NewLedger().Place(request, []place.Target{target})

		got := &answers[i]
		got.node, got.mayRun = target.Node, len(places) > 0
		if why := state.WhyUnavailable(t.r, target.Node, core.NodeUnreachable); why != "" {
			got.err = core.Errorf(core.CodeUnavailable, "%s", why)
			continue
		}
		group.Go(func() {
			got.Outside, got.err = t.engine.data.FindData(ctx, target.Node, volumedir.Query{
				Service: d.Name, Project: d.Spec.Project, Driver: compute.Driver, Target: target.Name, Volume: v,
				Measures: measures,
			})
		})
	}
	group.Wait()
	return answers
}

func selectAnswers(all []answer, selects func(answer) bool) []answer {
	return slices.DeleteFunc(slices.Clone(all), func(a answer) bool { return !selects(a) })
}

func hasData(a answer) bool { return a.err == nil && a.Source != "" }

func nodesOf(answers []answer) (nodes []string) {
	for _, a := range answers {
		nodes = append(nodes, a.node)
	}
	return slices.Compact(slices.Sorted(slices.Values(nodes)))
}

// nodeOfData returns the node to which the volumes of a service tie it; empty: none.
func (t *takeover) nodeOfData(d *core.Declared) string {
	for _, v := range d.Spec.Volumes {
		if vol, _ := state.Volumes.Get(t.r, v.ID(d.Name)); vol.Exists() && v.StaysOnNode() {
			return vol.Node
		}
		for _, found := range t.found {
			if found.declared.ID(found.service) == v.ID(d.Name) {
				return found.node
			}
		}
	}
	return ""
}

// findSources checks the sources with which new instances of a service will start. A node that cannot answer checks
// them at that time.
func (t *takeover) findSources(ctx context.Context, d *core.Declared) {
	sources := slices.DeleteFunc(slices.Clone(d.Spec.Volumes), func(v core.VolumeSpec) bool { return v.Source == "" })
	if svc, _ := state.Services.Get(t.r, d.Name); len(sources) == 0 || svc.Count > 0 && t.engine.isServing(t.r, d) {
		return
	}

	for _, staysOnNode := range []bool{true, false} { // the first ones decide on the node
		for _, v := range sources {
			if v.StaysOnNode() == staysOnNode {
				t.findSource(ctx, d, v)
			}
		}
	}
}

func (t *takeover) findSource(ctx context.Context, d *core.Declared, v core.VolumeSpec) {
	answers := selectAnswers(t.ask(ctx, d, v, t.nodeOfData(d), false), func(a answer) bool {
		return a.mayRun && a.err == nil
	})
	holders := selectAnswers(answers, hasData)
	for i := range holders {
		t.awaitWriters(d.Name, &holders[i])
	}

	// The data of a project is on the machine on which Compose has run it. Others may be mounted later.
	lacking := nodesOf(selectAnswers(answers, func(a answer) bool { return !hasData(a) }))
	if d.Spec.Project == "" || len(lacking) == 0 {
		return
	}

	where := english.Plural(len(lacking), "node ", "nodes ") + english.And(lacking)
	switch {
	case len(nodesOf(holders)) == 1 && v.StaysOnNode():
		vol, _ := state.Volumes.Get(t.r, v.ID(d.Name))
		t.found = append(t.found, foundVolume{service: d.Name, declared: v, node: holders[0].node, number: vol.Number})
	case len(holders) > 0:
		t.refuse(d.Name, "copy and allow it there, or "+hintAtConstraint(d.Name, holders[0].node),
			"service %q could start on %s, where %s is missing or not allowed", d.Name, where, v.Source)
	case v.EngineName() != "":
		t.warn(d.Name, "volume %s starts empty: %s does not exist on %s", v.ID(d.Name), v.Source, where)
	default:
		t.refuse(d.Name, fmt.Sprintf("to start empty, run there: mkdir -p %q", v.Source),
			"service %q needs the directory %s, which does not exist on %s", d.Name, v.Source, where)
	}
}

func hintAtConstraint(service, node string) string {
	return fmt.Sprintf(`give service %q a constraint block with attribute = "node.name" and value = %q`, service, node)
}

// putFoundVolumes stores the nodes of the data that was found. The services are planned with them.
func putFoundVolumes(_ context.Context, a *attempt) error {
	now := a.engine.now().UTC().Round(0)
	for _, found := range a.found {
		v := &found.declared
		vol, _ := state.Volumes.Get(a.tx, v.ID(found.service))
		hasServed := vol.Exists() && vol.Source == "" && !vol.IsAdopting()
		if vol.Number != found.number || hasServed {
			return core.Errorf(core.CodeConflict, "volume %s has changed during the request", vol.ID()).
				WithObject(core.KindVolume, vol.ID()).WithHint("apply again")
		}

		next := core.Volume{
			Format: core.Format, Service: found.service, Name: v.Name, Node: found.node, Source: v.Source, Path: v.Path,
			Number: vol.Number + 1, Removed: vol.Removed, Created: now,
		}
		if vol.Exists() {
			next.Source, next.Created = vol.Source, vol.Created // its instance uses that until the switch
		}
		if found.original != "" {
			next.Adopts = &core.VolumeAdoption{Source: found.original, Node: found.node, Number: next.Number, At: now}
		}
		state.Volumes.Put(a.tx, next.ID(), next)
	}
	return nil
}
