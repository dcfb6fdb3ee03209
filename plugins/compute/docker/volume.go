package docker

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// engineVolume begins the source of a named volume of the engine.
const engineVolume = "engine:"

// mountOf returns a volume as the engine's API describes it.
func mountOf(v sdk.Volume) mount.Mount {
	if name, isNamed := strings.CutPrefix(v.Source, engineVolume); isNamed {
		return mount.Mount{Type: mount.TypeVolume, Source: name, Target: v.Path, ReadOnly: v.ReadOnly}
	}
	return mount.Mount{Type: mount.TypeBind, Source: v.Source, Target: v.Path, ReadOnly: v.ReadOnly}
}

// volumesOf validates volumes, and returns them with absolute paths in the container.
func volumesOf(volumes []sdk.Volume, local bool) ([]sdk.Volume, error) {
	var out []sdk.Volume
	for n, v := range volumes {
		refused := func(format string, args ...any) ([]sdk.Volume, error) {
			return nil, sdk.InvalidConfig(fmt.Sprintf("volume[%d]", n), format, args...)
		}
		clean := path.Join("/", v.Path)
		if strings.HasPrefix(v.Source, engineVolume) {
			if clean == "/" {
				return refused("%q is not the path of a directory in the container", v.Path)
			}
			v.Path, v.Own = clean, false // the engine copies the image's files and their owners into a new volume
			out = append(out, v)
			continue
		}
		switch info, err := os.Lstat(v.Source); {
		case !local:
			return refused("the engine of this target does not share the files of this machine, so it cannot mount volumes")
		case clean == "/" || !filepath.IsLocal(strings.TrimPrefix(v.Path, "/")):
			return refused("%q is not the path of a directory in the container", v.Path)
		case err != nil || !info.IsDir() || !filepath.IsAbs(v.Source):
			return refused("%q is not a directory of this machine", v.Source)
		}
		v.Path = clean
		out = append(out, v)
	}
	return out, nil
}

// checkImageVolumes refuses a volume that contains a VOLUME of the image. The engine would mount an anonymous volume
// there, whose data is deleted with the container. A volume that was already used in this way only causes a warning, so
// that the instances of a running service can be replaced.
func (t *target) checkImageVolumes(p plan, declared map[string]struct{}) error {
	for dir := range declared {
		dir = path.Join("/", dir)
		if _, temporary := p.cfg.Tmpfs[dir]; temporary ||
			slices.ContainsFunc(p.volumes, func(v sdk.Volume) bool { return v.Path == dir }) {
			continue
		}
		for n, v := range p.volumes {
			below, isBelow := strings.CutPrefix(dir, v.Path+"/")
			if v.ReadOnly || !isBelow {
				continue
			}
			err := sdk.InvalidConfig(fmt.Sprintf("volume[%d]", n),
				"the image declares VOLUME %s, so the data there would not be in the volume, "+
					"and would be lost with the container: set path = %q, or add it to tmpfs", dir, dir)
			if _, missing := os.Lstat(filepath.Join(v.Source, below)); missing != nil && filepath.IsAbs(v.Source) {
				// the engine creates the mount point
				return err
			}
			t.logger.Warn("a volume does not have all data of its path", "instance", p.spec.ID, "error", err)
		}
	}
	return nil
}

// giveVolumes makes the container's user the owner of its volumes, if the service has the numeric user.
func (p *plan) giveVolumes() error {
	uid, gid, known := numericUser(p.cfg.User)
	for _, v := range p.volumes {
		if !v.Own || !known {
			continue
		}
		if err := durable.GiveTree(v.Source, uid, gid); err != nil {
			return err
		}
	}
	return nil
}

// numericUser parses a numeric user of a container, such as "999" or "999:999". Only the image knows the numbers of
// names.
func numericUser(user string) (uid, gid int, known bool) {
	first, second, both := strings.Cut(user, ":")
	uid, err := strconv.Atoi(first)
	gid = uid
	if both && err == nil {
		gid, err = strconv.Atoi(second)
	}
	return uid, gid, err == nil
}
