package volumes

import (
	"errors"
	"io/fs"
	"os"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// createSource creates the missing directory of a project's service, as Compose does. It does not if the directory may
// have had data (I11), and useSource then refuses it.
func (n *Node) createSource(view *state.View, service string, v *core.VolumeSpec) error {
	if _, err := os.Lstat(v.Source); v.EngineName() != "" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	svc, _ := state.Services.Get(view, service)
	desired, _ := state.Revisions.Get(view, core.RevisionID(service, svc.Revision))
	if !state.MayCreateSource(view, service, &desired.Spec, v) || n.isInUseExactly(v.Source) {
		return nil
	}

	use := declaredUse(view, service, v)
	use.Resolved = resolveExisting(v.Source)
	if err := n.checkAllowed(use); err != nil {
		return err
	}
	if err := n.checkForeignData(view, n.findOwners(view), use, v); err != nil {
		return err
	}
	if point := volumedir.MissingMount(n.Fstab, use.Resolved); point != "" {
		return n.errSourceData(use, point+" is in "+n.Fstab+", but not mounted")
	}
	return os.MkdirAll(use.Resolved, 0o755) //nolint:gosec // the mode that Docker gives it
}

// isInUseExactly reports whether an instance has had a directory on this node.
func (n *Node) isInUseExactly(source string) bool {
	for _, use := range volumedir.Dir(n.Dir).Uses() {
		if use.Source == source {
			return true
		}
	}
	return false
}
