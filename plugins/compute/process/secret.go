package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
)

// writeSecrets writes the secret files of an instance. They are in memory, in a directory that only its user can enter,
// and the instance's directory has links to them. If the machine has no file system in memory, the files are in the
// instance's directory. They belong to the instance's user, because some programs refuse a key that others can read. No
// digest of them is stored, because it could reveal a short secret.
func (t *target) writeSecrets(dir string, f *filler, spec sdk.InstanceSpec) error {
	var files []inmemory.File
	var paths []string
	uid, gid := -1, -1
	if f.uid != nil {
		uid, gid = *f.uid, *f.gid
	}
	for n, m := range spec.Mounts {
		if !m.Secret {
			continue
		}
		if err := f.secret(m, func(mode fs.FileMode) string {
			if t.secrets == nil {
				return ""
			}
			files = append(files, inmemory.File{Data: m.Data, Mode: mode, UID: uid, GID: gid})
			paths = append(paths, m.Path)
			return t.secrets.Path(spec.ID, len(files)-1)
		}); err != nil {
			return atMount(n, m, err)
		}
	}
	if len(files) == 0 {
		return nil
	}
	if err := durable.WriteJSON(filepath.Join(dir, secretsFile), paths); err != nil {
		return err
	}
	return t.secrets.Write(spec.ID, uid, files)
}

// secretsFile lists the paths of an instance's secret files, in the order of the files in memory. It is not a part of
// the record, whose JSON must stay the same in all versions.
const secretsFile = "secrets.json"

// listOlderSecrets writes the secretsFile of an instance that an older version has created. Its paths are empty.
func (t *target) listOlderSecrets(i *instance) error {
	list := filepath.Join(i.dir, secretsFile)
	if t.secrets == nil || exists(list) {
		return nil
	}
	var paths []string
	for exists(t.secrets.Path(i.rec.ID, len(paths))) {
		paths = append(paths, "")
	}
	if len(paths) == 0 {
		return nil
	}
	return durable.WriteJSON(list, paths)
}

// secretDifferences returns the secret files of a running instance that are missing in memory.
func (t *target) secretDifferences(i *instance) (found []difference) {
	var paths []string
	if t.secrets == nil || durable.ReadJSON(filepath.Join(i.dir, secretsFile), &paths) != nil {
		return nil
	}
	for n, path := range paths {
		if _, err := os.Stat(t.secrets.Path(i.rec.ID, n)); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		d := difference{what: "secret " + path, got: "missing", cause: "the secret file " + path + " is missing"}
		if path == "" {
			d.cause = "a secret file is missing"
		}
		found = append(found, d)
	}
	if len(found) > 0 && !i.hasMainProcess() { // the driver has removed them
		return nil
	}
	return slices.Compact(found)
}

// secret creates a link to a secret file in memory, or the file itself, in the instance's directory. keep returns the
// path in memory, or "".
func (f *filler) secret(m sdk.Mount, keep func(fs.FileMode) string) error {
	if err := checkMountPath(m.Path); err != nil {
		return err
	}
	mode := fs.FileMode(m.Mode)
	if mode == 0 {
		mode = 0o400
	}
	if mode&^fs.ModePerm != 0 {
		return sdk.InvalidConfig("", "mode %o has more than permission bits", m.Mode)
	}
	if err := f.preparePath(m.Path); err != nil {
		return err
	}
	if place := keep(mode); place != "" {
		return f.root.Symlink(place, m.Path)
	}
	if err := f.write(m.Path, m.Data, 0o600); err != nil {
		return err
	}
	if f.uid != nil {
		if err := f.root.Chown(m.Path, *f.uid, *f.gid); err != nil {
			return err
		}
	}
	return f.root.Chmod(m.Path, mode)
}

// removeSecrets removes the secret files of an ended instance.
func (t *target) removeSecrets(id string) error {
	if t.secrets == nil {
		return nil
	}
	if err := t.secrets.Remove(id); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
