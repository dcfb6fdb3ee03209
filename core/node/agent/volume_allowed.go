package agent

import (
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// CheckDeclared refuses the sources that this node does not allow for a service, before an instance needs them. An
// allowed directory may be missing: it could be mounted later.
func (v *Volumes) CheckDeclared(service string, declared []core.VolumeSpec) error {
	for i := range declared {
		d := &declared[i]
		if d.Source == "" {
			continue
		}
		use := &volumedir.Use{Service: service, Volume: d.Name, Source: d.Source, Resolved: d.Source}
		if d.EngineName() == "" {
			use.Resolved = resolveExisting(d.Source)
		}
		if err := v.checkAllowed(use); err != nil {
			return core.Errorf(core.CodeInvalid, "volume %q: %w", d.Name, err)
		}
	}
	return nil
}

// resolveExisting resolves the symbolic links in the part of a path that exists.
func resolveExisting(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveExisting(parent), filepath.Base(path))
	}
	return path
}
