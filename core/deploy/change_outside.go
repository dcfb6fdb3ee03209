package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/outside"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Services take over data that instar does not manage: as a source (here), or as the original of a managed volume
// (change_adoptions.go). Its former program must stop before the apply, so the plan checks everything else.

// DataFinder asks a node about data outside of instar.
type DataFinder = outside.Finder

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
	caller   *admission.Proposal
	nodes    outside.Nodes
	homes    map[string]string // by service: the node with its sources
	needed   map[disk]int64    // bytes for the originals so far
	refusals []*core.Error
	writers  []*core.Error // they refuse only the apply
}

type disk struct {
	node   string
	device uint64
}

type answer = outside.Answer

// findOutsideData asks the nodes about sources and originals. It names all problems at once, because many need a
// restart of instard.
func findOutsideData(ctx context.Context, a *attempt) error {
	if a.engine.data == nil {
		return nil
	}

	t := &takeover{attempt: a, caller: admission.NewProposal(ctx, a.Meta), needed: map[disk]int64{}}
	t.nodes, t.homes = outside.Nodes{Reader: a.r, Finder: a.engine.data}, map[string]string{}
	for i := range a.Set.Services {
		if err := t.findOriginals(ctx, &a.Set.Services[i]); err != nil {
			return err
		}
	}
	for _, group := range outside.Groups(a.Set.Services) {
		t.findHome(ctx, group)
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
	t.warn(service, "%s on node %s; before you apply, %s", what, found.Node, remedy)
	t.writers = append(t.writers, errOutside(service, "%s on node %s, which service %q takes over",
		what, found.Node, service).WithHint("%s", remedy))
}

// ask asks each node with the service's driver about the source of v. only limits that to one node; empty: all.
func (t *takeover) ask(ctx context.Context, d *core.Declared, v core.VolumeSpec, only string, measures bool) []answer {
	return t.nodes.Ask(ctx, d, volumedir.Query{Volume: v, Measures: measures}, only)
}

func selectAnswers(all []answer, selects func(answer) bool) []answer {
	return slices.DeleteFunc(slices.Clone(all), func(a answer) bool { return !selects(a) })
}

func hasData(a answer) bool { return a.Err == nil && a.Source != "" }

func nodesOf(answers []answer) (nodes []string) {
	for _, a := range answers {
		nodes = append(nodes, a.Node)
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
	return t.homes[d.Name]
}

// findHome gives the new sources of a group their node.
func (t *takeover) findHome(ctx context.Context, group []*core.Declared) {
	home, refusal := t.nodes.ChooseHome(ctx, group, t.nodeOfData)
	if refusal != nil {
		t.refusals = append(t.refusals, refusal)
	}
	t.warnings[group[0].Name] = slices.Concat(t.warnings[group[0].Name], home.Warnings)

	for _, d := range group {
		t.homes[d.Name] = home.Node
	}
	for _, s := range home.Sources {
		t.found = append(t.found, foundVolume{service: s.Service, declared: s.Volume, node: home.Node, number: s.Number})
	}
}

// findSources checks the sources with which new instances of a service will start. A node that cannot answer checks
// them at that time.
func (t *takeover) findSources(ctx context.Context, d *core.Declared) {
	sources := slices.DeleteFunc(slices.Clone(d.Spec.Volumes), func(v core.VolumeSpec) bool { return v.Source == "" })
	if svc, _ := state.Services.Get(t.r, d.Name); len(sources) == 0 || svc.Count > 0 && t.engine.isServing(t.r, d) {
		return
	}

	for _, v := range sources {
		t.findSource(ctx, d, v)
	}
}

func (t *takeover) findSource(ctx context.Context, d *core.Declared, v core.VolumeSpec) {
	answers := selectAnswers(t.ask(ctx, d, v, t.nodeOfData(d), false), func(a answer) bool {
		return a.MayRun && a.Err == nil
	})
	holders := selectAnswers(answers, hasData)
	for i := range holders {
		t.awaitWriters(d.Name, &holders[i])
	}

	// The data of a project is on the machine on which Compose has run it. Others may be mounted later.
	lacking := nodesOf(selectAnswers(answers, func(a answer) bool { return !hasData(a) }))
	if d.Spec.Project == "" && !v.MustExist || len(lacking) == 0 {
		return
	}

	where := english.Plural(len(lacking), "node ", "nodes ") + english.And(lacking)
	switch {
	case (v.StaysOnNode() || v.Local) && len(holders) > 0: // the group has no home, for which there is a refusal
	case v.MustExist && v.EngineName() != "":
		t.refuse(d.Name, "create it there with `docker volume create` and the driver and options that it needs",
			"service %q needs the volume %s, which does not exist on %s", d.Name, v.Source, where)
	case len(holders) > 0:
		t.refuse(d.Name, outside.HintAtSource(d.Name, holders[0].Node, v.Source),
			"service %q could start on %s, where %s is missing or not allowed", d.Name, where, v.Source)
	case v.EngineName() != "", state.MayCreateSource(t.r, d.Name, &d.Spec, &v):
		t.warn(d.Name, "volume %s starts empty: %s does not exist on %s", v.ID(d.Name), v.Source, where)
	default:
		t.refuse(d.Name, fmt.Sprintf("to start empty, run there: mkdir -p %q", v.Source),
			"service %q needs the directory %s, which does not exist on %s", d.Name, v.Source, where)
	}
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
