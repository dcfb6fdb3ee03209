package volumedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Move gives the directory of a renamed volume its new name. It does nothing if that is done, or if the data is not
// there.
func (d Dir) Move(v *core.Volume) error {
	to := d.Volume(v.Service, v.Name, v.Number)
	for _, former := range v.FormerNames() {
		from := d.Volume(former.Service, former.Name, former.Number)
		if isPresent(to) || !isPresent(from) {
			continue
		}
		if err := d.Prepare(v.Service, v.Name); err != nil {
			return err
		}
		if err := os.Rename(from, to); err != nil {
			return fmt.Errorf("it was renamed, and its directory cannot be moved: %w; move it by hand", err)
		}
		return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
	}
	return nil
}
