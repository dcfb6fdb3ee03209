package compose

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
)

// The cluster decides what data is called, so that a new version of the files renames nothing. Images add what the
// files need not say.

// nameVolumes gives each volume its name and its owner. Neither depends on the order in the files.
func (c *converter) nameVolumes() {
	rank := func(v *volume) int { return slices.Index([]bool{v.isNamed(), !v.isAnonymous(), true}, true) }
	sorted := slices.SortedFunc(slices.Values(c.volumes), func(a, b *volume) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.id, b.id))
	})
	for _, v := range sorted {
		c.keepName(v)
	}

	for _, v := range sorted {
		if v.name == "" {
			v.name = c.namesBeside(v).take(path.Base(v.id))
		}
	}
}

// namesBeside returns the names that the users of a volume have given away.
func (c *converter) namesBeside(v *volume) namespace {
	names := namespace{}
	for _, other := range c.volumes {
		if slices.ContainsFunc(other.uses, func(u volumeUse) bool { return v.isUsedBy(u.service) }) {
			names[other.name] = true
		}
	}
	return names
}

// keepName gives a volume the name and the owner of the one that a user already has at the same path.
func (c *converter) keepName(v *volume) {
	wanted := namespace{}.take(path.Base(v.id))
	for _, u := range v.uses {
		had := first(c.Existing[u.name].Volumes, func(had core.VolumeSpec) bool {
			return path.Join("/", had.Path) == path.Join("/", u.mount.Target)
		})
		if had.Name == "" || c.namesBeside(v)[had.Name] {
			continue
		}
		if had.Source != "" || v.source != "" {
			v.name = had.Name
			return
		}

		at := u.key("volumes", u.mount.Target)
		owner := first(v.uses, func(o volumeUse) bool { return o.name == had.Owner(u.name) && !o.mount.ReadOnly }).service
		hasMoved := slices.ContainsFunc(c.volumes, func(other *volume) bool {
			return v.isNamed() && other != v && other.isUsedBy(u.service) && namespace{}.take(other.id) == had.Name
		})
		switch {
		case hasMoved && had.Name != wanted: // the files mount it at another path; the plan asks for consent
			continue
		case owner == nil:
			c.noteBroken(at, "its data belongs to %s, which does not write to it any more. To keep the data, scale its users "+
				"to 0, and run: instar volume rename %s %s", had.Owner(u.name), had.ID(u.name),
				core.VolumeID(v.owner().name, wanted))
			continue
		case v.isNamed() && had.Name != wanted:
			c.note(at, "it keeps the data of volume %s, which it has at this path. For a new one, remove or rename that",
				had.ID(u.name))
		case v.isNamed() && v.adopt != core.EngineVolume+c.project.Name+"_"+v.id:
			c.note(key{"volumes", v.id, "name"}, "it keeps the data of volume %s, also if this name has changed. For "+
				"other data, apply as another project with -name", had.ID(u.name))
		}
		v.name, v.keptOwner, v.wasShared = had.Name, owner, had.Shared
		return
	}
}

// routeName returns the name for the route of a published port. It stays when the service gains or loses other ports.
func (c *converter) routeName(s *service, p *port) string {
	had := c.Existing[s.name]
	for _, r := range had.Routes {
		leadsToPort := slices.ContainsFunc(had.Ports, func(old core.Port) bool {
			return old.Name == r.Port && old.Number == p.number
		})
		isGenerated := r.BlockName() == s.name || r.BlockName() == namespace{}.take(s.name, r.Port)
		if leadsToPort && isGenerated && !c.routeNames[r.BlockName()] {
			return c.routeNames.take(r.BlockName())
		}
	}

	if len(s.ports) == 1 {
		return c.routeNames.take(s.name)
	}
	return c.routeNames.take(s.name, p.name)
}

// addImageVolumes gives a service an anonymous volume for each VOLUME of its image, as the engine does.
func (c *converter) addImageVolumes(s *service) {
	for _, dir := range c.Images[s.name].Volumes {
		_, isTemporary := tmpfsOf(s)[dir]
		isMounted := slices.ContainsFunc(c.mounts(s), func(m types.ServiceVolumeConfig) bool {
			return path.Join("/", m.Target) == dir
		})

		switch {
		case isMounted || isTemporary || s.isOneShot:
		case s.hasReplicas():
			c.noteBroken(s.key("image"), "replicas have no volumes of their own, so the files in its VOLUME %s are LOST with "+
				"each instance. Use tmpfs, or a named volume", dir)
		default:
			s.Volumes = append(slices.Clip(s.Volumes), types.ServiceVolumeConfig{Type: types.VolumeTypeVolume, Target: dir})
		}
	}
}

// addImagePorts declares the ports of EXPOSE, so that they work between nodes. They change no route and no check.
func (c *converter) addImagePorts(s *service) {
	exposed := c.Images[s.name].TCPPorts
	if _, isKnown := c.Images[s.name]; !isKnown && s.Build != nil {
		exposed = c.exposedByBuild(s)
	}
	if s.isOneShot || s.isDetached() || len(exposed) > maxRange {
		return // the plan names them
	}

	if len(s.ports) == 0 && len(s.routers) > 0 && len(exposed) > 0 { // Traefik takes the lowest one
		s.addPort(port{number: slices.Min(exposed)})
	}
	s.imagePorts = slices.Clone(exposed)
}

// onNode returns a bound path as one of the node.
func (c *converter) onNode(source string) string {
	local := c.absolute(source)
	if c.NodeDir == "" || !c.isInProject(source) {
		return local
	}
	return path.Join(c.NodeDir, c.disk.relativePath(c.project.WorkingDir, local))
}

// UsesVariable reports whether a name is that of a variable of the compose files, not of the declaration.
func (r *Result) UsesVariable(name string) bool {
	return name != strings.ToLower(name) || slices.Contains(r.variables, name)
}
