package haproxy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/htpasswd"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// placeUsers writes the users of a route into HAProxy's directory, where it finds them also when no driver runs. It
// reports whether they are there.
func (t *target) placeUsers(f *sdk.Filters) (bool, error) {
	if f == nil || f.BasicAuth == nil {
		return false, nil
	}
	path := filepath.Join(t.settings.Directory, layout.UserFile(f.BasicAuth))
	_, err := os.Stat(path)
	if err == nil {
		return true, nil
	}
	hashes, err := htpasswd.Read(f.BasicAuth.UsersFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	err = os.MkdirAll(t.settings.Directory, 0o755)
	if err == nil {
		err = durable.WriteFile(path, layout.RenderUsers(f.BasicAuth, hashes), 0o600)
	}
	if err != nil {
		return false, sdk.Unavailable(time.Second, "the users for HAProxy cannot be written: %w", err)
	}
	return true, nil
}

// updateUsers places users whose files have appeared since Apply, and saves which routes have theirs.
func (d *Driver) updateUsers(t *target) error {
	for _, r := range d.store.state().Routes {
		has, err := t.placeUsers(r.Spec.Filters)
		if err != nil {
			d.logger.Warn("the route refuses requests", "route", r.Spec.ID, "error", err)
		}
		if has == r.HasUsers {
			continue
		}
		next := d.store.state().Copy()
		next.Change(r).HasUsers = has
		err = d.store.save(next)
		if err != nil {
			return err
		}
	}
	return nil
}

// removeOtherUsers removes the files of users that no route has.
func (t *target) removeOtherUsers(state layout.State) error {
	used := map[string]bool{}
	for _, r := range state.Routes {
		if r.HasUsers {
			used[layout.UserFile(r.Spec.Filters.BasicAuth)] = true
		}
	}
	return t.removeUnused(layout.UserFiles, func(name string) bool { return used[name] })
}
