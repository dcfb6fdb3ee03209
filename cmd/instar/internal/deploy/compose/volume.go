package compose

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
)

// volume is a named volume or a directory of the node.
type volume struct {
	id     string // its name in the compose file, or its directory
	name   string
	source string // empty: instar manages it
	uses   []volumeUse
}

type volumeUse struct {
	*service
	mount types.ServiceVolumeConfig
}

// owner returns the service that declares a managed volume, or nil if none writes to it.
func (v *volume) owner() *service {
	return cmp.Or(
		first(v.uses, func(u volumeUse) bool { return !u.mount.ReadOnly && !u.isOneShot }).service,
		first(v.uses, func(u volumeUse) bool { return !u.mount.ReadOnly }).service,
	)
}

// mounts returns the volumes of a service with those of volumes_from. Anonymous ones get an id.
func (c *converter) mounts(s *service) []types.ServiceVolumeConfig {
	all := slices.Clone(s.Volumes)
	for i, m := range all {
		if m.Type == types.VolumeTypeVolume && m.Source == "" {
			all[i].Source = s.Name + " " + m.Target
		}
	}
	for _, from := range s.VolumesFrom {
		name, mode, _ := strings.Cut(from, ":")
		if c.service(name) == nil || name == "container" {
			c.note(s.key("volumes_from"), "not converted: declare the volumes of %s", from)
			continue
		}
		c.note(s.key("volumes_from"), "it gets only volumes that the file declares. Add each VOLUME of the other image")
		for _, m := range c.mounts(c.service(name)) { // it is a dependency, so there is no cycle
			m.ReadOnly = m.ReadOnly || mode == "ro"
			if !slices.ContainsFunc(all, func(own types.ServiceVolumeConfig) bool { return own.Target == m.Target }) {
				all = append(all, m)
			}
		}
	}
	return all
}

func (c *converter) findVolumes() {
	names := namespace{}
	for _, s := range c.services {
		for _, m := range c.mounts(s) {
			at, want := s.key("volumes", m.Target), volume{id: m.Source}
			switch {
			case m.Type == types.VolumeTypeTmpfs || m.Type == types.VolumeTypeBind && c.isBoundFile(m):
				continue
			case m.Type == types.VolumeTypeBind && (m.Source == "/" || windowsPathRE.MatchString(m.Source)):
				c.note(at, "not converted: add a volume whose source is a directory of the node, other than /")
				continue
			case m.Type == types.VolumeTypeBind:
				want.id, want.source = c.absolute(m.Source), c.absolute(m.Source)
				if !path.IsAbs(m.Source) {
					c.note(at, "the node must have this directory; instar does not create or copy it. For a new, empty volume, "+
						"remove source")
				}
			case m.Type != types.VolumeTypeVolume || m.Volume != nil && m.Volume.Subpath != "":
				c.note(at, "not converted, so data there is LOST with the instance. Add a volume for this path")
				continue
			case strings.Contains(m.Source, " ") && s.GetScale() > 1:
				c.note(at, "not converted: replicas have no volumes of their own. Use tmpfs, or a shared volume")
				continue
			}
			v := first(c.volumes, func(v *volume) bool { return v.id == want.id })
			if v == nil {
				want.name = names.take(path.Base(want.id))
				v, c.volumes = &want, append(c.volumes, &want)
			}
			v.uses = append(v.uses, volumeUse{s, m})
		}
	}
	for _, v := range c.volumes {
		if v.source == "" {
			v.source = c.sourceOf(v)
		}
	}
}

var windowsPathRE = regexp.MustCompile(`^([A-Za-z]:|\\\\)`)

// absolute returns a bound path as one of the node.
func (c *converter) absolute(source string) string {
	return filepath.ToSlash(joinPath(c.project.WorkingDir, source))
}

// sourceOf returns the source of a named volume, or nothing if instar can manage it.
func (c *converter) sourceOf(v *volume) string {
	config, use := c.project.Volumes[v.id], v.uses[0]
	at := use.key("volumes", use.mount.Target)
	name := cmp.Or(config.Name, c.project.Name+"_"+v.id)
	users := sortedSet(each(v.uses, func(u volumeUse) string { return u.Name }))
	switch {
	case strings.Contains(v.id, " ") && v.owner() != nil:
		c.note(at, `the anonymous volume starts without its data. To keep that, set source = "engine:ID"`)
		return ""
	case strings.Contains(config.DriverOpts["o"], "bind") && config.DriverOpts["device"] != "":
		return c.absolute(config.DriverOpts["device"])
	case len(config.DriverOpts) > 0 || cmp.Or(config.Driver, "local") != "local":
		c.note(key{"volumes", v.id}, "create %s on the node with docker volume create and these options. "+
			"Otherwise the engine creates a plain one", name)
	case bool(config.External) || c.KeepVolumes:
		c.note(at, "stop the containers that use %s before you apply: two programs in one volume can destroy its data", name)
	case v.owner() == nil || len(users) < len(v.uses):
		c.note(at, "it stays the engine's volume %s, because no service writes to it, or one has it twice. "+
			"Stop the containers that use it before you apply", name)
	default:
		c.note(key{"volumes"}, "named volumes start without the data that Compose has. To keep it, import with -keep-volumes")
		return ""
	}
	return core.EngineVolume + name
}

// isShared reports whether several containers can have a volume, or a part of it, at the same time.
func (c *converter) isShared(v *volume) bool {
	s := v.uses[0].service
	overlaps := func(o *volume) bool {
		return v.source != "" && o.source != "" && o != v &&
			(strings.HasPrefix(o.source+"/", v.source+"/") || strings.HasPrefix(v.source, o.source+"/"))
	}
	return len(v.uses) > 1 || s.GetScale() > 1 || s.isOneShot || slices.ContainsFunc(c.volumes, overlaps) ||
		slices.ContainsFunc(s.tasks, func(t *service) bool { return len(t.Volumes) > 0 })
}

func (c *converter) writeVolumes(s *service) {
	names := namespace{}
	var fills, staysEmpty, isWriter bool
	for _, v := range c.volumes {
		names[v.name] = true
	}
	for _, v := range c.volumes {
		for i, u := range slices.DeleteFunc(slices.Clone(v.uses), func(u volumeUse) bool { return u.service != s }) {
			name, m := v.name, u.mount
			if i > 0 {
				name = names.take(name)
			}
			b := s.block.add("volume", name).text("path", path.Join("/", m.Target)).text("source", v.source)
			if v.source == "" && v.owner() != s {
				b.text("from", v.owner().name)
			} else {
				b.flag("shared", !m.ReadOnly && c.isShared(v))
				b.flag("snapshot", v.source == "" && !m.ReadOnly && !c.isShared(v))
			}
			b.flag("read_only", m.ReadOnly)
			isWriter = isWriter || !m.ReadOnly
			switch {
			case v.source != "":
				c.allow(allowVolumes, v.source)
			case m.Volume != nil && m.Volume.NoCopy:
				staysEmpty = true
			case !m.ReadOnly:
				fills = true
			}
		}
	}
	if c.knownImage(s).isStore && !isWriter {
		c.note(s.key(), "it has no volume, so its data is LOST when the instance is replaced. Add one unless it is a cache")
	}
	// Compose never runs the old and the new container together, and a database would not survive that.
	s.isSingle, s.hasData = s.isSingle || isWriter, isWriter
	if fills && staysEmpty {
		c.note(s.key("volumes"), "nocopy is not converted: fill_volumes holds for all volumes of the service")
	}
	s.compute.flag("fill_volumes", fills).set("tmpfs", object(tmpfsOf(s), quote))
}

func tmpfsOf(s *service) map[string]string {
	all := map[string]string{}
	for _, text := range s.Tmpfs {
		dir, options, _ := strings.Cut(text, ":")
		all[path.Clean(dir)] = options
	}
	for _, m := range s.Volumes {
		if m.Type != types.VolumeTypeTmpfs {
			continue
		}
		var options []string
		if m.ReadOnly {
			options = append(options, "ro")
		}
		if m.Tmpfs != nil && m.Tmpfs.Size > 0 {
			options = append(options, fmt.Sprintf("size=%d", m.Tmpfs.Size))
		}
		if m.Tmpfs != nil && m.Tmpfs.Mode > 0 {
			options = append(options, fmt.Sprintf("mode=%o", m.Tmpfs.Mode))
		}
		all[m.Target] = strings.Join(options, ",")
	}
	return all
}
