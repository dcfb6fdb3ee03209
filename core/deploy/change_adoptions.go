package deploy

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/outside"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// adoption is a volume block with adopt.
type adoption struct {
	*core.Declared
	block  core.VolumeSpec
	id     string
	source string
	stored core.Volume
}

// original is the volume about which nodes are asked. It is exclusive, so every writer counts.
func (o *adoption) original() core.VolumeSpec {
	return core.VolumeSpec{Name: o.block.Name, Path: o.block.Path, Source: o.source}
}

func (o *adoption) isAnonymous() bool { return strings.HasPrefix(o.source, core.ComposeVolume) }

func (o *adoption) startsWithout(entry string) bool {
	return slices.Contains(o.StartWithout, entry) || slices.Contains(o.StartWithout, core.WithoutAny)
}

// setting says how to give the volume another original, or none.
func (o *adoption) setting(value string) string {
	return fmt.Sprintf("set adopt = %s in volume %q of service %q", value, o.block.Name, o.Name)
}

// findOriginals decides for each volume of a service whether it adopts data, and on which node.
func (t *takeover) findOriginals(ctx context.Context, d *core.Declared) error {
	var missing []*adoption
	for _, v := range d.Spec.Volumes {
		o := &adoption{Declared: d, block: v, id: v.ID(d.Name), source: d.Adopt[v.Name]}
		o.stored, _ = state.Volumes.Get(t.r, o.id)
		if o.source == "" || o.stored.RenamedTo != "" {
			continue
		}
		if err := state.CheckLevel(t.r, "adopt in volume "+o.id, core.LevelKeeping); err != nil {
			return err
		}
		if o.isAnonymous() && o.stored.IsAdopting() {
			o.source = o.stored.Adopts.Source // its container may be gone
		}

		hasOwnData := o.stored.Exists() && o.stored.Source == "" && !o.stored.IsAdopting()
		if hasOwnData {
			t.compareWithOriginal(ctx, o)
			continue
		}

		refused := len(t.refusals)
		found := t.chooseHolder(o, t.ask(ctx, d, o.original(), "", true))
		if found == nil {
			if o.isAnonymous() && len(t.refusals) == refused {
				missing = append(missing, o)
			}
			continue
		}
		if err := t.checkOtherUsers(o, found.Source); err != nil {
			return err
		}
		t.adopt(o, found)
	}

	for _, o := range missing {
		t.checkEmptyAnonymous(ctx, o)
	}
	return nil
}

// checkEmptyAnonymous refuses an empty anonymous volume in which a program may look for the data that it had (I11).
// Images declare such volumes, so the user may not know of them.
func (t *takeover) checkEmptyAnonymous(ctx context.Context, o *adoption) {
	wasRemoved := o.stored.Removed > 0
	if wasRemoved || slices.Contains(o.StartWithout, core.WithoutAny) {
		return
	}

	startEmpty := "to start with an empty " + o.block.Path + ", " + o.setting("null")
	svc, _ := state.Services.Get(t.r, o.Name)
	had := admission.VolumesWithData(t.r, &svc, o.Name, &o.Spec)
	for _, v := range o.Spec.Volumes {
		switch {
		case v.ReadOnly || v.Name == o.block.Name:
		case slices.ContainsFunc(had, func(h core.VolumeSpec) bool { return admission.IsSameData(&h, &v) }):
			t.refuse(o.Name, "if the image has moved its VOLUME, keep the old image, or migrate the data as the "+
				"image's manual says; "+startEmpty,
				"service %q may not find its data: that is in %s, and %s would be a new, empty volume",
				o.Name, v.Path, o.block.Path)
			return
		case t.wasNestedWith(ctx, o, v):
			t.refuse(o.Name, "find it with `docker volume ls -f dangling=true`, and "+o.setting(`"engine:ID"`)+"; "+startEmpty,
				"service %q may not find its data: Compose has kept %s in an anonymous volume, not in the one at %s, "+
					"and its container is removed", o.Name, o.block.Path, v.Path)
			return
		}
	}
}

// wasNestedWith reports whether a container of Compose seems to have had an anonymous volume inside or around v.
func (t *takeover) wasNestedWith(ctx context.Context, o *adoption, v core.VolumeSpec) bool {
	below, isInside := strings.CutPrefix(o.block.Path, v.Path+"/")
	if isInside && path.IsAbs(v.Source) {
		v.Source = path.Join(v.Source, below) // the engine has left its mount point there
		return slices.ContainsFunc(t.ask(ctx, o.Declared, v, "", false), hasData)
	}

	isAround := strings.HasPrefix(v.Path, o.block.Path+"/")
	isAdopted := slices.ContainsFunc(t.found, func(f foundVolume) bool { return f.service == o.Name && f.declared == v })
	return isAdopted && (isInside || isAround)
}

// chooseHolder returns the answer of the one node that has an original; nil if there is none.
func (t *takeover) chooseHolder(o *adoption, answers []answer) *answer {
	tied := t.nodeOfData(o.Declared)
	possible := selectAnswers(answers, func(a answer) bool { return a.MayRun && (tied == "" || a.Node == tied) })
	holders, elsewhere := selectAnswers(possible, hasData), selectAnswers(answers, hasData)
	silent := selectAnswers(possible, func(a answer) bool { return a.Err != nil })
	refusing := selectAnswers(possible, func(a answer) bool {
		return a.Refusal != "" && (hasData(a) || len(holders) == 0)
	})
	startEmpty := "to start empty, " + o.setting("null")

	switch {
	case len(silent) > 0:
		t.refuse(o.Name, "try again when it answers, or exclude it with a constraint; "+startEmpty,
			"it is unknown whether node %s has %s, the data for volume %s: %v", silent[0].Node, o.source, o.id, silent[0].Err)
	case len(nodesOf(holders)) > 1:
		t.refuse(o.Name,
			"choose the one with the current data for the first apply: "+outside.HintAtConstraint(o.Name, "NODE"),
			"nodes %s each have %s, the data for volume %s", english.And(nodesOf(holders)), o.source, o.id)
	case len(refusing) > 0:
		t.refuse(o.Name, "", "volume %s cannot adopt its data on node %s: %s", o.id, refusing[0].Node, refusing[0].Refusal)
	case len(holders) > 0:
		return &holders[0]
	case len(elsewhere) > 0:
		t.refuse(o.Name, "let it start there, and move the volume afterwards; "+startEmpty,
			"%s is on node %s, where the constraints or the other volumes of service %q do not let it run",
			o.source, elsewhere[0].Node, o.Name)
	case o.stored.IsAdopting():
		t.refuse(o.Name, fmt.Sprintf("to go on with the copy of an earlier attempt, save it with "+
			"`instar volume snapshot %s`, and restore that. To start empty: `instar volume remove %s`", o.Name, o.id),
			"node %s does not have %s, the data for volume %s", o.stored.Node, o.source, o.id)
	case o.isAnonymous():
		t.warn(o.Name, "volume %s starts empty. If a removed container had data in %s, find it with "+
			"`docker volume ls -f dangling=true`, and %s", o.id, o.block.Path, o.setting(`"engine:ID"`))
	default:
		t.warn(o.Name, "volume %s starts empty: no node has %s", o.id, o.source)
	}
	return nil
}

// checkOtherUsers refuses an original with the data of a service that the caller may not change (I12), or to which
// instances would go on writing.
func (t *takeover) checkOtherUsers(o *adoption, source string) error {
	user := &planning.SourceUser{Service: o.Name, Volume: o.original(), Spec: &o.Spec}
	user.Volume.Source = source
	for _, other := range planning.SourceUsers(t.r) {
		isOwn := other.Service == o.Name && core.SourcesOverlap(other.Volume.Source, source)
		if !isOwn && !planning.ShareFiles(t.r, user, &other) {
			continue
		}
		if !t.caller.MayChange(other.Service) {
			return admission.ErrForeignSource(t.caller, user, other.ID())
		}

		svc, _ := state.Services.Get(t.r, other.Service)
		endsFirst := isOwn && (o.Spec.Single || other.Volume.IsExclusive())
		if svc.Count > 0 && !other.Volume.ReadOnly && !endsFirst {
			t.refuse(o.Name, fmt.Sprintf("stop it for the copy: `instar service scale %s 0 -wait`", other.Service),
				"service %q writes to %s, which volume %s adopts", other.Service, other.Volume.Source, o.id)
		}
	}
	return admission.CheckLeftSources(t.r, t.caller, user)
}

// adopt plans the copy of an original.
func (t *takeover) adopt(o *adoption, found *answer) {
	past := state.PastAdoption(&o.stored)
	isKnown := past != nil && past.Source == found.Source && o.stored.Source == ""
	if isKnown && !found.Extent.Changed.After(past.At) {
		t.warn(o.Name, "volume %s starts empty: it was removed, and %s is outdated since its adoption at %s. To adopt it "+
			"again, run on node %s: touch %q", o.id, found.Source, clockOf(past.At), found.Node, found.Dir)
		return
	}

	if other, isReplaced := t.findSuccessor(o, found); isReplaced {
		t.refuse(o.Name, fmt.Sprintf("if it is renamed, run `instar service scale %s 0 -wait` and "+
			"`instar volume rename %s %s` first. To adopt the outdated data, add to the service: start_without = [%q]",
			other.Service, other.ID(), o.id, core.WithoutVolume+other.ID()),
			"volume %s would adopt %s, whose current data is in volume %s", o.id, found.Source, other.ID())
		return
	}

	if o.isAnonymous() {
		keep := "FIRST " + o.setting(fmt.Sprintf("%q", found.Source))
		what := fmt.Sprintf("%s is in an anonymous volume, which cannot be found once its container is removed", o.block.Path)
		t.warn(o.Name, "%s: %s", what, keep)
		if len(found.Writers) > 0 {
			t.writers = slices.Insert(t.writers, 0, errOutside(o.Name, "%s", what).WithHint("%s", keep))
		}
	}
	t.awaitWriters(o.Name, found)

	isDeclared := o.stored.IsAdopting() && o.stored.HasOriginal(found.Source)
	if id := state.CurrentRollout(t.r, o.Name); id != "" && o.stored.IsAdopting() {
		if !isDeclared {
			t.refuse(o.Name, "end it first: instar rollout abort "+id, "rollout %s adopts %s", id, o.stored.Adopts.Source)
		}
		return // its copy already takes the room
	}

	t.reserveRoom(o, found)
	if found.IsOpen {
		t.warn(o.Name, "all users of node %s can enter volume %s, which gets the mode of %s", found.Node, o.id, found.Dir)
	}
	if !isDeclared {
		t.found = append(t.found, foundVolume{
			service: o.Name, declared: o.block, node: found.Node, original: found.Source, number: o.stored.Number,
		})
	}
}

// findSuccessor returns another volume that has adopted an original, unless the service may start without it.
func (t *takeover) findSuccessor(o *adoption, found *answer) (core.Volume, bool) {
	for id, vol := range state.Volumes.All(t.r) {
		isNewer := id != o.id && vol.Exists() && !vol.IsAdopting()
		if isNewer && vol.HasOriginal(found.Source) && !o.startsWithout(core.WithoutVolume+id) {
			return vol, true
		}
	}
	return core.Volume{}, false
}

// reserveRoom refuses an original that does not fit on its node beside the earlier ones.
func (t *takeover) reserveRoom(o *adoption, found *answer) {
	if found.Room.SharesBlocks {
		return
	}

	at := disk{found.Node, found.Room.Device}
	t.needed[at] += found.Extent.Bytes
	switch {
	case t.needed[at] > found.Room.Free:
		t.refuse(o.Name, "free some space there, or use the data in its place with source",
			"node %s has no room for a copy of %s: the adopted volumes need %d MiB, and %d MiB are free",
			found.Node, found.Source, t.needed[at]>>20, found.Room.Free>>20)
	case found.IsPartial:
		t.warn(o.Name,
			"%s has too many files to be measured now; check that it fits into the %d MiB that are free on node %s",
			found.Source, found.Room.Free>>20, found.Node)
	}
}

// compareWithOriginal checks a volume that has data of its own, which adopt never replaces. After a take-over that has
// failed in part, a user returns to the original, and tries again later. Then both have changed.
func (t *takeover) compareWithOriginal(ctx context.Context, o *adoption) {
	if o.isAnonymous() || o.startsWithout(core.WithoutSource+o.source) {
		return
	}

	if !o.stored.HasOriginal(o.source) {
		if slices.ContainsFunc(t.ask(ctx, o.Declared, o.original(), "", false), hasData) {
			t.warn(o.Name, "volume %s keeps its data; %s is not used, and may be outdated", o.id, o.source)
		}
		return
	}

	startsService := slices.ContainsFunc(t.Set.Services, func(d core.Declared) bool {
		svc, _ := state.Services.Get(t.r, d.Name)
		return svc.Active == 0 || svc.Count == 0 && d.Count > 0
	})
	if !startsService {
		return
	}

	replace := fmt.Sprintf("to keep the volume, %s; to replace its data with the original, delete or stop the services "+
		"that use it, run `instar volume remove %s`, and apply again", o.setting("null"), o.id)
	for _, found := range t.ask(ctx, o.Declared, o.original(), o.stored.Adopts.Node, true) {
		if found.Extent.Changed.After(o.stored.Adopts.At) {
			t.refuse(o.Name, replace, "volume %s has adopted %s at %s, but that was written to again at %s",
				o.id, o.source, clockOf(o.stored.Adopts.At), clockOf(found.Extent.Changed))
		}
	}
}

func clockOf(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05 UTC") }
