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
	source string      // empty: instar manages it
	adopt  string      // the original of a managed one
	uses   []volumeUse // sorted by service

	mustExist bool // the engine must not create it
	isRemote  bool // its options or its driver name a server

	keptOwner *service // as in the cluster
	wasShared bool     // in the cluster, where a dropped service may still have it
}

func (v *volume) isAnonymous() bool { return !path.IsAbs(v.id) && strings.Contains(v.id, " ") }
func (v *volume) isNamed() bool     { return !path.IsAbs(v.id) && !v.isAnonymous() }

func (v *volume) isUsedBy(s *service) bool {
	return slices.ContainsFunc(v.uses, func(u volumeUse) bool { return u.service == s })
}

type volumeUse struct {
	*service
	mount types.ServiceVolumeConfig
}

// owner returns the service that declares a managed volume, or nil if none writes to it.
func (v *volume) owner() *service {
	return cmp.Or(
		v.keptOwner,
		first(v.uses, func(u volumeUse) bool { return !u.mount.ReadOnly && !u.isOneShot }).service,
		first(v.uses, func(u volumeUse) bool { return !u.mount.ReadOnly }).service,
	)
}

// mounts returns the volumes of a service with those of volumes_from. Anonymous ones get an id.
func (c *converter) mounts(s *service) []types.ServiceVolumeConfig {
	if !c.budget().spend(4 * costOfStep * (1 + len(s.Volumes))) { // volumes_from can multiply the work
		return nil
	}
	all := slices.Clone(s.Volumes)
	for i, m := range all {
		if m.Type == types.VolumeTypeVolume && m.Source == "" {
			all[i].Source = s.Name + " " + m.Target
		}
	}
	for _, from := range s.VolumesFrom {
		name, mode, _ := strings.Cut(from, ":")
		if c.service(name) == nil || name == "container" {
			c.noteBroken(s.key("volumes_from"), "not converted: declare the volumes of %s", from)
			continue
		}
		if !c.IsSource {
			c.note(s.key("volumes_from"), "it gets only volumes that the file declares. Add each VOLUME of the other image")
		}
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
	for _, s := range c.services {
		for _, m := range c.mounts(s) {
			at, want := s.key("volumes", m.Target), volume{id: m.Source}
			switch {
			case m.Type == types.VolumeTypeTmpfs || m.Type == types.VolumeTypeBind && c.isBoundFile(m), isRootOfNode(m):
				continue
			case c.isFolderOfCommit(m):
				continue
			case m.Type == types.VolumeTypeBind && windowsPathRE.MatchString(m.Source):
				c.noteBroken(at, "not converted: add a volume whose source is a directory of the node")
				continue
			case m.Type == types.VolumeTypeBind:
				want.id, want.source, want.mustExist = c.onNode(m.Source), c.onNode(m.Source), c.mustExist(s, m)
				c.refuseNodePath(s, m)
				if c.isInProject(m.Source) && !m.ReadOnly {
					c.noteSource(want.source, at,
						"it stays a directory of the node, without snapshots, moves and failover. For those, give its "+
							"volume adopt in place of source")
				}
			case m.Type != types.VolumeTypeVolume || m.Volume != nil && m.Volume.Subpath != "":
				c.noteBroken(at, "not converted, so data there is LOST with the instance. Add a volume for this path")
				continue
			case strings.Contains(m.Source, " ") && s.hasReplicas():
				c.noteBroken(at, "not converted: replicas have no volumes of their own. Use tmpfs, or a shared volume")
				continue
			}
			v := first(c.volumes, func(v *volume) bool { return v.id == want.id })
			if v == nil {
				v, c.volumes = &want, append(c.volumes, &want)
			}
			v.uses = append(v.uses, volumeUse{s, m})
		}
	}
	for _, v := range c.volumes {
		slices.SortStableFunc(v.uses, func(a, b volumeUse) int { return cmp.Compare(a.Name, b.Name) })
		if v.source == "" {
			v.source = c.sourceOf(v)
		}
	}
	c.nameVolumes()
}

// mustExist reports whether a node must not create a bound directory. One that has files here would lack them there.
func (c *converter) mustExist(s *service, m types.ServiceVolumeConfig) bool {
	for _, had := range c.Existing[s.name].Volumes {
		if had.Source == c.onNode(m.Source) {
			return had.MustExist
		}
	}

	isRefused := m.Bind != nil && !bool(m.Bind.CreateHostPath)
	if c.isCommit() { // its folder has only placeholders, or it would be no volume
		return isRefused
	}
	files, _ := c.Disk.List(c.absolute(m.Source)) // it may be only on the node
	hasFiles := len(files) > 0 && c.isInProject(m.Source)
	return isRefused || hasFiles
}

// isRootOfNode reports whether a mount has all files of the node, which no volume may.
func isRootOfNode(m types.ServiceVolumeConfig) bool {
	return m.Type == types.VolumeTypeBind && m.Source == "/"
}

var (
	windowsPathRE = regexp.MustCompile(`^([A-Za-z]:|\\\\)`)
	remoteTypeRE  = regexp.MustCompile(`^(nfs|cifs|smb|ceph|gluster)`)
	engineNameRE  = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]*$`)
)

// absolute returns a bound path as one of this machine.
func (c *converter) absolute(source string) string {
	return filepath.ToSlash(c.disk.joinPath(c.project.WorkingDir, source))
}

// sourceOf returns the source of a named volume, or nothing if instar can manage it. Then it sets adopt.
func (c *converter) sourceOf(v *volume) string {
	config, use := c.project.Volumes[v.id], v.uses[0]
	at := use.key("volumes", use.mount.Target)
	name := cmp.Or(config.Name, c.project.Name+"_"+v.id)
	users := sortedSet(each(v.uses, func(u volumeUse) string { return u.Name }))
	switch {
	case v.isAnonymous() && v.owner() != nil:
		v.adopt = core.ComposeVolume + c.project.Name + "/" + v.owner().Name
		return ""
	case strings.Contains(config.DriverOpts["o"], "bind") && config.DriverOpts["device"] != "":
		device := config.DriverOpts["device"]
		c.refuseNodePath(use.service, types.ServiceVolumeConfig{Source: device, Target: use.mount.Target})
		return c.onNode(device)
	case len(config.DriverOpts) > 0 || cmp.Or(config.Driver, "local") != "local":
		v.mustExist = true
		v.isRemote = cmp.Or(config.Driver, "local") != "local" || remoteTypeRE.MatchString(config.DriverOpts["type"])
		c.note(key{"volumes", v.id}, "it stays the engine's volume %s, with the options that it has there. If it is "+
			"missing, create it with docker volume create and these options", name)
	case bool(config.External) || c.KeepVolumes:
		v.mustExist = bool(config.External)
		c.noteSource(core.EngineVolume+name, at,
			"it stays the engine's volume %s, without snapshots, backups and failover. For those, give it adopt in "+
				"place of source", name)
	case slices.ContainsFunc(v.uses, func(u volumeUse) bool { return u.isGlobal() }):
		c.note(at, "it stays the engine's volume %s, of which each node has its own", name)
	case v.owner() == nil || len(users) < len(v.uses):
		c.note(at, "it stays the engine's volume %s, because no service writes to it, or one has it twice", name)
	case !engineNameRE.MatchString(name): // no engine can have its data
		return ""
	default:
		v.adopt = core.EngineVolume + name
		c.allow(allowVolumes, v.adopt)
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
	hasTask := slices.ContainsFunc(s.tasks, func(t *service) bool { return len(t.Volumes) > 0 })
	hasSeveralUsers := len(v.uses) > 1 || s.hasReplicas() || hasTask
	return hasSeveralUsers || v.wasShared || s.isOneShot || slices.ContainsFunc(c.volumes, overlaps)
}

// isLocal reports whether the users of a source must run on one node: one of them writes to it, or to a part of it.
func (c *converter) isLocal(v *volume) bool {
	isWritten := false
	for _, other := range c.volumes {
		if !core.SourcesOverlap(v.source, other.source) {
			continue
		}
		if slices.ContainsFunc(other.uses, func(u volumeUse) bool { return u.isGlobal() }) {
			return false
		}
		isWritten = isWritten || other.owner() != nil
	}
	return isWritten && c.isShared(v) && !v.isRemote
}

func (c *converter) writeVolumes(s *service) {
	names := namespace{}
	var fills, staysEmpty, isWriter bool
	for _, v := range c.volumes {
		names[v.name] = names[v.name] || v.isUsedBy(s)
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
				b.text("adopt", v.adopt).flag("shared", !m.ReadOnly && c.isShared(v))
				b.flag("snapshot", v.source == "" && !m.ReadOnly && !c.isShared(v))
			}
			b.flag("read_only", m.ReadOnly).flag("local", c.isLocal(v)).flag("must_exist", v.mustExist)
			if v.source != "" && m.ReadOnly && !c.isLocal(v) {
				c.noteSource(v.source, s.key("volumes", m.Target), "it reads the files of the node on which it runs. With "+
					"several nodes, keep those equal, or add a constraint")
			}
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
		c.noteBroken(s.key(),
			"it has no volume, so its data is LOST when the instance is replaced. Add one unless it is a cache")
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
