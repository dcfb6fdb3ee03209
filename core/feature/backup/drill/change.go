package drill

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Change is what a rehearsal applies.
type Change struct {
	Set       core.Set  // with pinned artifacts
	Plan      core.Plan // in production
	Originals []Original
	Users     map[string][]string // the services that have a source in production, by that source
}

// Original is existing data that a change adopts, or begins to use as a source.
type Original struct {
	Volume string // the id of the volume that gets it
	Source string // a directory, or "engine:NAME"
	Node   string // that has it
	Dir    string // on this machine; empty: it is elsewhere

	Copy       string // in the directory of the sandbox; empty: the backup has it
	HasChanged bool   // during the copy
}

// Place returns the path of the data in the sandbox.
func (g *Original) Place() string {
	if filepath.IsAbs(g.Source) {
		return g.Source
	}
	return filepath.Join("/mnt/instar-drill", filepath.Base(g.Copy))
}

// Originals returns those of the change; for a drill, none.
func (o *Order) Originals() []Original {
	if o.Change == nil {
		return nil
	}
	return o.Change.Originals
}

// savedPart returns the part of the backup that has an original, or nil. Only the service of a part brings it back.
func (o *Order) savedPart(g *Original) *core.BackupPart {
	for i, p := range o.Backup.Parts {
		isInUse := slices.Contains(o.Change.Users[p.Source], p.Service)
		if isInUse && p.Node == g.Node && core.ContainsSource(p.Source, g.Source) {
			return &o.Backup.Parts[i]
		}
	}
	return nil
}

// copyOriginals copies those that the backup lacks into the sandbox, which sees no live data.
func (o *Order) copyOriginals(ctx context.Context) error {
	all := o.Originals()
	for i := range all {
		g := &all[i]
		first := slices.IndexFunc(all, func(other Original) bool { return other.Source == g.Source })
		switch {
		case o.savedPart(g) != nil:
		case g.Dir == "":
			return core.Errorf(core.CodeUnsupported, "volume %s needs %s of node %s, which is neither in the backup nor a "+
				"directory of the leader", g.Volume, g.Source, g.Node).
				WithHint("once a service runs with that directory as its source, `%s` saves it", core.Command("backup create"))
		case first < i:
			g.Copy, g.HasChanged = all[first].Copy, all[first].HasChanged
		default:
			o.Progress("copying " + g.Source)
			g.Copy = filepath.Join(o.Dir, fmt.Sprint("original-", i))
			if err := g.copy(ctx); err != nil {
				return fmt.Errorf("copy %s: %w", g.Source, err)
			}
		}
	}
	return nil
}

func (g *Original) copy(ctx context.Context) error {
	began := time.Now()
	if err := volumedir.CopyLive(ctx, g.Dir, g.Copy); err != nil {
		return err
	}
	after, err := volumedir.Measure(ctx, g.Dir)
	g.HasChanged = err != nil || after.Changed.After(began)
	return ctx.Err()
}

// useCopy gives a volume the copy of its source, and reports whether the sandbox has one.
func (o *Order) useCopy(s *Service, v *core.VolumeSpec) bool {
	for _, g := range o.Originals() {
		if g.Copy != "" && g.Source == v.Source {
			s.noteOriginal(v.Name, &g)
			v.Source = g.Place()
			return true
		}
	}
	return false
}

func (s *Service) noteOriginal(volume string, g *Original) {
	if g.Copy != "" {
		s.Note("volume " + volume + " had a copy of " + g.Source + " of this machine, which is in no backup")
	}
	if g.HasChanged {
		s.Note("a program wrote to " + g.Source + " during the copy, so its files may not fit together")
	}
}

// Declare returns a declaration of the change with the count and the data that it has in the sandbox, and its service
// with the remarks. The spec still needs TameSpec.
func (o *Order) Declare(r state.Reader, d core.Declared, count int) (core.Declared, *Service) {
	s := &Service{ServiceDrill: core.ServiceDrill{Service: d.Name}}
	declared := d.Adopt
	d.Adopt = map[string]string{}
	d.Spec.Volumes = edited(d.Spec.Volumes, func(v *core.VolumeSpec) {
		id := v.ID(d.Name)
		stored, _ := state.Volumes.Get(r, id)
		i := slices.IndexFunc(o.Originals(), func(g Original) bool { return g.Volume == id })

		switch {
		case o.useCopy(s, v):
		case i >= 0 && declared[v.Name] != "":
			d.Adopt[v.Name] = o.Originals()[i].Place()
			s.noteOriginal(v.Name, &o.Originals()[i])
		case i < 0 && v.Source == "" && !stored.Exists():
			s.Note("volume " + v.Name + " is new, so it began empty")
		}
	})
	s.Spec = d.Spec
	o.describe(r, s)

	var t tamer
	d.Count, d.KeepCount = t.count(count, d.Scale != nil), false
	if d.Spec.EveryNode {
		d.Count = 1
	}
	t.remark(d.Patch != nil, withoutPatches)
	d.Scale, d.Patch = nil, nil
	t.rollout(&d.Spec.Rollout)
	s.Note(t.remarks...)
	return d, s
}
