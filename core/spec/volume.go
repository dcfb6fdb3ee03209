package spec

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var volumeSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{
		{Name: "path", Required: true},
		{Name: "source"},
		{Name: "adopt"},
		{Name: "from"},
		{Name: "read_only"},
		{Name: "shared"},
		{Name: "local"},
		{Name: "must_exist"},
		{Name: "snapshot"},
		{Name: "keep_snapshots"},
		{Name: "snapshot_by"},
		{Name: "copies"},
		{Name: "failover"},
		{Name: "copy_every"},
		{Name: "max_loss"},
	},
}

var engineVolume = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$`)

// maxKeptSnapshots bounds how many snapshots of a volume rollouts keep.
const maxKeptSnapshots = 1000

// volumes reads the volume blocks. A service with a volume that is not shared must run once.
func (s *serviceDecoder) volumes(d *core.Declared) {
	adopt := map[string]string{}
	s.each("volume", func(name string, block *hcl.Block) {
		f := s.read(block, volumeSchema, s.at("volume", name)...)
		if original := f.text("adopt", ""); original != "" {
			adopt[name], d.Adopt = original, adopt
		}
		if f.given("must_exist") && !f.given("source") {
			s.addError("No source", "must_exist is for a volume with source.", f.place("must_exist"))
		}
		from := f.text("from", "")
		s.spec.Volumes = append(s.spec.Volumes, core.VolumeSpec{
			Name: name, Path: f.text("path", ""), Source: f.text("source", ""), ReadOnly: f.flag("read_only"),
			From: from, Shared: f.flag("shared") || from != "", Local: f.flag("local"), MustExist: f.flag("must_exist"),
			Snapshot: f.flag("snapshot"), KeepSnapshots: int(f.integer("keep_snapshots", 0)),
			SnapshotBy: core.SnapshotWay(f.text("snapshot_by", "")),
			Copies:     f.copies(), Failover: core.FailoverMode(f.text("failover", "")),
			CopyEvery: f.duration("copy_every", 0, false), MaxLoss: f.duration("max_loss", 0, false),
		})
	})
	s.spec.Single = s.spec.Single || exclusiveVolume(s.spec) != ""
}

// exclusiveVolume returns the name of a volume that two instances must not use at the same time, or an empty string.
func exclusiveVolume(s *core.Spec) string {
	for i := range s.Volumes {
		if s.Volumes[i].IsExclusive() {
			return s.Volumes[i].Name
		}
	}
	return ""
}

func normaliseVolumes(s *core.Spec) {
	s.Volumes = sorted(s.Volumes, func(a, b core.VolumeSpec) int { return strings.Compare(a.Name, b.Name) })
	for i := range s.Volumes {
		s.Volumes[i].Path = cleanPath(s.Volumes[i].Path)
		s.Volumes[i].Shared = s.Volumes[i].Shared || s.Volumes[i].From != ""
		if v := &s.Volumes[i]; v.Source == "" { // copies of environments and rehearsals remove the source
			v.Local, v.MustExist = false, false
		}
	}
	s.Single = s.Single || exclusiveVolume(s) != ""
}

func (s *serviceChecker) volumes() {
	seen := map[string]bool{}
	for i := range s.spec.Volumes {
		v := &s.spec.Volumes[i]
		at := func(name string) []string { return []string{"volume", v.Name, name} }
		s.checkName("volume", v.Name, below(pathOf("service", s.name), "volume", v.Name)...)
		if i > 0 && s.spec.Volumes[i-1].Name == v.Name {
			s.fault("Declared twice", fmt.Sprintf("Two volumes have the name %q.", v.Name), "volume", v.Name)
		}
		inside := strings.TrimPrefix(v.Path, "/")
		if why := mountPathFault(inside); why != "" {
			s.fault("Invalid path",
				fmt.Sprintf("The path of a volume must be relative to the directory of the instance, or absolute in "+
					"a container: %q %s.", v.Path, why), at("path")...)
		}
		if seen[inside] {
			s.fault("Declared twice", fmt.Sprintf("Two volumes have the path %q.", v.Path), at("path")...)
		}
		seen[inside] = true
		if v.Local && s.spec.Project == "" {
			s.fault("No project", "local keeps the services of a project together. Set project.", at("local")...)
		}
		switch {
		case v.From != "":
			s.volumeFrom(v, at("from"))
		case v.Source == "" && v.ReadOnly:
			s.fault("Always empty",
				"Without a source, the volume is a new empty directory, which would stay empty with read_only. Set a "+
					"directory of the node: source = \"/srv/data\".", at("read_only")...)
		case strings.HasPrefix(v.Source, core.EngineVolume):
			if !engineVolume.MatchString(v.EngineName()) {
				s.fault("Invalid name",
					fmt.Sprintf("The name of an engine's volume consists of letters, digits, \"_\", \".\" and \"-\" "+
						"(example: \"engine:pgdata\"), not %q.", v.Source), at("source")...)
			}
		case v.Source != "" && (!path.IsAbs(v.Source) || path.Clean(v.Source) != v.Source || v.Source == "/"):
			s.fault("Invalid path",
				fmt.Sprintf("source must be the absolute path of a directory on the node (example: \"/srv/data\") or "+
					"a volume of the container engine (example: \"engine:pgdata\"), not %q.", v.Source), at("source")...)
		}
	}
	s.volumeSnapshots()
	s.volumeCopies()
	for i := range s.spec.Volumes {
		v := &s.spec.Volumes[i]
		if !s.canNestMounts() {
			s.notInVolume(seen, path.Dir(strings.TrimPrefix(v.Path, "/")), "another volume", "volume", v.Name, "path")
		}
	}
	for _, m := range s.spec.Mounts {
		s.notInVolume(seen, m.Path, "a config", "mount", m.Path)
	}
	for _, m := range s.spec.SecretMounts {
		s.notInVolume(seen, m.Path, "a secret", "mount", m.Path)
	}
}

// volumeFrom checks a volume that belongs to another service.
func (s *serviceChecker) volumeFrom(v *core.VolumeSpec, at []string) {
	switch {
	case core.CheckName("service", v.From) != nil:
		s.fault("Invalid name", fmt.Sprintf(`from must be the name of a service (example: "web"), not %q. `+
			"The block has the same name in both services.", v.From), at...)
	case v.From == s.name:
		s.fault("Invalid owner", "from names another service. In the one that owns the volume, set shared = true.", at...)
	case v.Source != "":
		s.fault("Conflicting attributes", "A volume cannot have both from and source. To share a directory of the node, "+
			"set the same source and shared = true in both services.", at...)
	case v.Snapshot || v.KeepSnapshots != 0 || v.SnapshotBy != "":
		s.fault("Not the owner", fmt.Sprintf("The snapshots of this volume are declared in service %q.", v.From), at...)
	}
}

// startWithout rejects entries that cannot match any data.
func (s *serviceChecker) startWithout(d *core.Declared) {
	for _, entry := range d.StartWithout {
		kind, what, _ := strings.Cut(entry, ":")
		isKnown := slices.Contains([]string{core.WithoutVolume, core.WithoutSource, core.WithoutPath}, kind+":")
		if entry != core.WithoutAny && (!isKnown || what == "") {
			s.fault("Invalid entry",
				fmt.Sprintf(`An entry of start_without is "volume:SERVICE/NAME", "source:SOURCE", "path:PATH" or "*", not %q. `+
					"`instar plan` shows the entries that a change needs.", entry), "start_without")
		}
	}
}

// volumeSnapshots rejects snapshots that are not possible.
func (s *serviceChecker) volumeSnapshots() {
	for i := range s.spec.Volumes {
		v := &s.spec.Volumes[i]
		at := func(name string) []string { return []string{"volume", v.Name, name} }
		switch {
		case v.From != "":
			continue
		case v.Snapshot && v.Source != "":
			s.fault("No snapshots",
				"instar copies only volumes that it manages, not directories of the node or volumes of an engine. "+
					"Remove source or snapshot.", at("snapshot")...)
		case v.Snapshot && v.Shared:
			s.fault("No snapshots",
				"Instances of the old and the new revision use a shared volume at the same time, so a snapshot "+
					"between the two is not possible.", at("snapshot")...)
		case v.KeepSnapshots != 0 && !v.Snapshot:
			s.fault("No snapshots", "keep_snapshots needs snapshot = true.", at("keep_snapshots")...)
		case v.KeepSnapshots < 0 || v.KeepSnapshots > maxKeptSnapshots:
			s.fault("Out of range", fmt.Sprintf("keep_snapshots must be between 1 and %d, not %d.",
				maxKeptSnapshots, v.KeepSnapshots), at("keep_snapshots")...)
		}
		s.snapshotBy(v, at("snapshot_by"))
	}
}

func (s *serviceChecker) snapshotBy(v *core.VolumeSpec, at []string) {
	switch {
	case v.SnapshotBy == "":
	case v.SnapshotBy != core.SnapshotByFreeze && v.SnapshotBy != core.SnapshotByRestart:
		s.fault("Invalid value", fmt.Sprintf(`snapshot_by must be "freeze" or "restart", not %q.`, v.SnapshotBy), at...)
	case v.Source != "":
		s.fault("No snapshots", "A volume with source has no snapshots. Remove snapshot_by.", at...)
	case v.SnapshotBy == core.SnapshotByRestart && s.spec.HasSnapshotTasks():
		s.fault("Conflicting snapshots",
			`With snapshot_by = "restart", the tasks before and after snapshots would not run. Remove them or snapshot_by.`,
			at...)
	}
}

// canNestMounts reports whether files and volumes can be below a volume. A container engine mounts them there, so the
// volume gets only an empty mount point.
func (s *serviceChecker) canNestMounts() bool {
	driver, isKnown := computeDriver(s.schemas, s.spec.Compute.Driver)
	return driver.Can(core.CapContainers) || !isKnown
}

// notInVolume rejects a path that is a volume, or below one where that is not possible.
func (s *serviceChecker) notInVolume(volumes map[string]bool, name, what string, at ...string) {
	for dir := name; dir != "." && dir != "/"; dir = path.Dir(dir) {
		if volumes[dir] && (dir == name || !s.canNestMounts()) {
			s.fault("Conflicting mounts", fmt.Sprintf("%q is a volume, so %s cannot be there.", dir, what), at...)
			return
		}
	}
}

// singleBecause says why a service must run once.
func singleBecause(s *core.Spec) string {
	if s.Ensemble != nil {
		return "Each member of an ensemble runs once"
	}
	if name := exclusiveVolume(s); name != "" {
		return fmt.Sprintf("The volume %q is not shared", name)
	}
	return fmt.Sprintf("The service has instances = %q", core.InstancesSingle)
}

func (f *flattener) volumes(s *core.Spec) {
	for i := range s.Volumes {
		v, at := &s.Volumes[i], "volume."+s.Volumes[i].Name
		f.add(at+".path", quoted(v.Path))
		f.word(at+".source", quoted(v.Source))
		f.word(at+".from", quoted(v.From))
		for _, name := range slices.Compact([]string{
			when(v.ReadOnly, "read_only"), when(v.Shared && v.From == "", "shared"), when(v.Snapshot, "snapshot"),
			when(v.Local, "local"), when(v.MustExist, "must_exist"),
		}) {
			if name != "" {
				f.add(at+"."+name, "true")
			}
		}
		f.word(at+".snapshot_by", quoted(string(v.SnapshotBy)))
		if v.KeepSnapshots != 0 {
			f.number(at+".keep_snapshots", int64(v.KeepSnapshots))
		}
		f.volumeCopies(at, v)
	}
}

func when(is bool, text string) string {
	if is {
		return text
	}
	return ""
}
