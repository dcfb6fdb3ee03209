package drill

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/unsaved"
	"github.com/instarhq/instar/core/state"
)

// Service is a service of a drill. It has no Outcome while it is tested.
type Service struct {
	core.ServiceDrill
	Spec core.Spec // as in production
	// Data has the ids of the managed volumes that must be restored for it. Another service may own them.
	Data []string
	// IsEmpty means that backups exclude all its data. It runs only for its callers.
	IsEmpty bool
	// Borrowed has the files of this machine that it may see, besides those of the system.
	Borrowed []string
}

// IsOpen reports whether the service is in the drill, and has no outcome yet. s may be nil.
func (s *Service) IsOpen() bool { return s != nil && s.Outcome == "" }

// Fail ends the test of a service. The first outcome stays.
func (s *Service) Fail(f core.Failure) { s.end(core.DrillFailed, f) }

// Skip says why a service is not tested.
func (s *Service) Skip(why string) { s.end(core.DrillUntested, core.Failure{Message: why}) }

func (s *Service) end(outcome core.DrillOutcome, f core.Failure) {
	if s.IsOpen() {
		s.Outcome, s.Failure = outcome, &f
	}
}

// Note records remarks, each once. A remark says what the drill has replaced, dropped or borrowed, and so not proved.
func (s *Service) Note(remarks ...string) {
	for _, text := range remarks {
		if !slices.Contains(s.Notes, text) {
			s.Notes = append(s.Notes, text)
		}
	}
}

// Needs returns the services that a spec calls, depends on, or has volumes from.
func Needs(s *core.Spec) []string {
	names := slices.Clone(s.DependsOn)
	for _, call := range s.Calls {
		names = append(names, call.Service)
	}
	for _, v := range s.Volumes {
		if v.From != "" {
			names = append(names, v.From)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Plan has the services of a drill, by name.
type Plan map[string]*Service

// NewPlan chooses the services in a restored state.
func NewPlan(r state.Reader, o *Order) Plan {
	p := Plan{}
	for queue := o.roots(r); len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; p[name] == nil {
			p[name] = o.examine(r, name)
			queue = append(queue, Needs(&p[name].Spec)...)
		}
	}
	return p
}

// roots returns the services that an order is about.
func (o *Order) roots(r state.Reader) (names []string) {
	switch {
	case o.Change != nil:
		for _, g := range o.Originals() {
			part := o.savedPart(&g)
			if part != nil {
				names = append(names, part.Service)
			}
		}
		return append(names, o.Change.roots(r)...)
	case len(o.Services) > 0:
		return state.ServicesNamed(r, o.Services...)
	}

	for name, svc := range state.Services.All(r) {
		if !svc.Deleting {
			names = append(names, name)
		}
	}
	return names
}

func (c *Change) roots(r state.Reader) (names []string) {
	for _, d := range c.Set.Services {
		names = append(append(names, d.Name), Needs(&d.Spec)...)
	}
	for _, e := range state.Environments.All(r) {
		if slices.ContainsFunc(e.Services, func(name string) bool { return slices.Contains(names, name) }) {
			names = append(names, e.Services...)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return state.Services.Seq(r, name) == 0 })
}

func (o *Order) examine(r state.Reader, name string) *Service {
	svc, _ := state.Services.Get(r, name)
	revision, serves := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
	s := &Service{ServiceDrill: core.ServiceDrill{Service: name, Revision: svc.Active}, Spec: revision.Spec}
	if !serves || svc.Deleting {
		s.Skip("it did not serve when the backup was made")
		return s
	}
	if s.Spec.NodePool {
		s.Skip("it is a pool, whose machines have no data, and could not join a sandbox")
		return s
	}
	if why := o.Drivers.WhyUntestable(&s.Spec); why != "" {
		s.Skip(why)
		return s
	}

	isStopped := svc.Count == 0 && state.Scalings.Seq(r, name) == 0
	if isStopped && !slices.Contains(state.ServicesNamed(r, o.Services...), name) {
		s.Skip("it is scaled to 0")
	}
	o.findData(r, s)
	o.describe(r, s)

	if s.IsOpen() {
		var t tamer
		t.stored(r, &svc)
		s.Note(t.remarks...)
	}
	return s
}

// findData decides where each volume of a service comes from. The files of this machine must never pass for those of
// the backup.
func (o *Order) findData(r state.Reader, s *Service) {
	hasExcluded, hasCopy := false, false
	s.Spec.Volumes = slices.Clone(s.Spec.Volumes)
	for i, v := range s.Spec.Volumes {
		id := v.ID(s.Service)
		stored, _ := state.Volumes.Get(r, id)
		isItsGap := func(g core.BackupGap) bool { return g.What == core.VolumeContent(id) }
		isSaved := unsaved.IsSaved(&o.Backup, v.Source)

		switch {
		case o.useCopy(s, &s.Spec.Volumes[i]):
			hasCopy = true
		case slices.ContainsFunc(o.Backup.Omitted, isItsGap):
			hasExcluded = true
			s.Note("volume " + v.Name + " is empty, because backups exclude it")
		case v.Source == "" && stored.Exists():
			s.Data = append(s.Data, id)
		case v.Source == "":
			s.Note("volume " + v.Name + " had no data yet")
		case isSaved && !slices.ContainsFunc(o.Backup.Missing, isItsGap):
		case !v.ReadOnly:
			s.Fail(core.Failure{Message: "the backup lacks volume " + id})
		}
	}
	s.IsEmpty = hasExcluded && !hasCopy && len(s.Parts(&o.Backup))+len(s.Data) == 0
}

// Parts returns the parts of a backup that have data of the service.
func (s *Service) Parts(b *core.Backup) []core.BackupPart {
	return slices.DeleteFunc(slices.Clone(b.Parts), func(p core.BackupPart) bool {
		isManaged := func(name string) bool { return slices.Contains(s.Data, core.VolumeID(p.Service, name)) }
		isSource := func(v core.VolumeSpec) bool { return core.SourcesOverlap(p.Source, v.Source) }
		return !slices.ContainsFunc(p.Volumes, isManaged) && !slices.ContainsFunc(s.Spec.Volumes, isSource)
	})
}

// Open returns the services without an outcome, sorted by name.
func (p Plan) Open() (open []*Service) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if p[name].IsOpen() {
			open = append(open, p[name])
		}
	}
	return open
}

// Results returns what is known about all services, sorted by name.
func (p Plan) Results() (all []core.ServiceDrill) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		all = append(all, p[name].ServiceDrill)
	}
	return all
}

// Bytes estimates the room that the data and the images of the services need.
func (p Plan) Bytes(b *core.Backup) (sum int64) {
	sizes := map[string]int64{}
	for _, s := range p {
		for _, part := range s.Parts(b) {
			sizes[part.Service+"/"+part.Snapshot] = part.Bytes
		}
		for _, image := range b.Images {
			if s.IsOpen() && image.Digest == s.Spec.Artifact.Digest {
				sizes[image.Snapshot] = imageCopies * image.Bytes
			}
		}
	}
	for _, size := range sizes {
		sum += size
	}
	return sum
}

// Awaited returns the services that start before one. Those that need each other start together, unless depends_on
// orders them.
func (p Plan) Awaited(s *Service) []string {
	return slices.DeleteFunc(Needs(&s.Spec), func(name string) bool {
		return p[name] == nil || !slices.Contains(s.Spec.DependsOn, name) && p.leadsTo(name, s.Service, map[string]bool{})
	})
}

func (p Plan) leadsTo(from, to string, seen map[string]bool) bool {
	if from == to {
		return true
	}
	if seen[from] || p[from] == nil {
		return false
	}
	seen[from] = true
	return slices.ContainsFunc(Needs(&p[from].Spec), func(next string) bool { return p.leadsTo(next, to, seen) })
}
