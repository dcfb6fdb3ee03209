package process

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/sdk"
)

const (
	// tmpDir is the directory for temporary files in the instance's directory. TMPDIR has its path.
	tmpDir = ".tmp"
	// maxMount is the largest size of a mounted file.
	maxMount = 16 << 20
)

// filler creates the content of the instance's directory: the artifact and the mounts. The parent directories of a
// mount belong to the driver and have the sticky bit. So the instance can create files there, but cannot replace a
// mount.
type filler struct {
	dir     string
	root    *os.Root // the same
	uid     *int
	gid     *int
	mounted map[string]bool
}

// fill creates the content of dir, and returns the mounted files.
func (t *target) fill(
	dir string, plan launch.Plan, spec sdk.InstanceSpec, cfg workloadConfig, tree artifact.Tree,
) ([]mountRecord, error) {
	for _, folder := range []string{filepath.Join(dir, logfile.Folder), rootIn(dir)} {
		if err := makeDir(folder); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}
	if err := logfile.MakePipes(dir); err != nil {
		return nil, err
	}
	if t.view.isAvailable() {
		home := rootIn(t.instanceDir(spec.ID))
		err := errors.Join(writeAccounts(dir, plan.UID, plan.GID, home), writeHosts(dir, spec.Hosts))
		if err != nil {
			return nil, err
		}
	}
	root, err := os.OpenRoot(rootIn(dir))
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	f := &filler{dir: rootIn(dir), root: root, uid: plan.UID, gid: plan.GID, mounted: map[string]bool{}}
	if err := f.addArtifact(tree, spec.Artifact.Source); err != nil {
		return nil, err
	}
	if err := f.volumes(spec.Volumes); err != nil {
		return nil, err
	}
	if err := t.writeSecrets(dir, f, spec); err != nil {
		return nil, err
	}
	var mounts []mountRecord
	for n, m := range spec.Mounts {
		if m.Secret {
			continue
		}
		written, err := f.mount(m)
		if err != nil {
			return nil, atMount(n, m, err)
		}
		mounts = append(mounts, written)
	}
	if err := f.workingDir(cfg.WorkingDir); err != nil {
		return nil, at("working_dir", err)
	}
	if err := f.makeOwned(tmpDir); err != nil {
		return nil, err
	}
	return mounts, f.openToInstance(".")
}

// openToInstance allows the instance to create files in a directory of the driver.
func (f *filler) openToInstance(name string) error {
	if f.gid == nil {
		return f.root.Chmod(name, 0o700)
	}
	if err := f.root.Chown(name, os.Geteuid(), *f.gid); err != nil {
		return err
	}
	return f.root.Chmod(name, 0o770|fs.ModeSticky)
}

// programName returns the file name of a single program in the instance's directory. It is the same as in its source.
func programName(source string) string {
	if u, err := url.Parse(source); err == nil && u.Scheme != "" {
		source = u.Path
	}
	if name := path.Base(source); name != "." && name != "/" && name != ".." && name != tmpDir {
		return name
	}
	return artifact.Single
}

// makeOwned creates a directory that belongs to the instance. It does not change an existing one.
func (f *filler) makeOwned(name string) error {
	err := f.root.Mkdir(name, 0o700)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err == nil && f.uid != nil {
		err = f.root.Chown(name, *f.uid, *f.gid)
	}
	return err
}

// expandMounts returns the mounts with their placeholders replaced.
func expandMounts(spec sdk.InstanceSpec, ports map[string]int) ([]sdk.Mount, error) {
	mounts := slices.Clone(spec.Mounts)
	for n, m := range mounts {
		data, err := m.Content(ports, spec.ID, spec.Secrets)
		if err != nil {
			return nil, atMount(n, m, err)
		}
		mounts[n].Data, mounts[n].Expand = data, false
	}
	return mounts, nil
}

// mount writes a read-only file. It may replace a file of the artifact.
func (f *filler) mount(m sdk.Mount) (mountRecord, error) {
	if err := checkMountPath(m.Path); err != nil {
		return mountRecord{}, err
	}
	if len(m.Data) > maxMount {
		return mountRecord{}, sdk.InvalidConfig("", "the file has %d bytes; the limit is %d", len(m.Data), maxMount)
	}
	mode := fs.FileMode(m.Mode)
	if mode == 0 {
		mode = 0o444
	}
	if mode&^fs.ModePerm != 0 {
		return mountRecord{}, sdk.InvalidConfig("",
			"mode %o is not valid: it must have only permission bits (example: 0444)", m.Mode)
	}
	// A mount is always read-only. The instance does not own the file, and reads it as its group.
	mode &^= 0o222
	mode |= mode & 0o500 >> 3
	if err := f.preparePath(m.Path); err != nil {
		return mountRecord{}, err
	}
	if err := f.write(m.Path, m.Data, mode); err != nil {
		return mountRecord{}, err
	}
	sum := sha256.Sum256(m.Data)
	return mountRecord{Path: m.Path, Mode: uint32(mode), Sum: hex.EncodeToString(sum[:])}, nil
}

// preparePath prepares the path of a mount: it creates the parent directories and removes a file of the artifact.
func (f *filler) preparePath(name string) error {
	if err := f.makeParents(path.Dir(name)); err != nil {
		return err
	}
	if err := f.removeArtifactFile(name); err != nil {
		return err
	}
	f.mounted[name] = true
	return nil
}

func checkMountPath(name string) error {
	if name == "." || !filepath.IsLocal(name) || path.Clean(name) != name || strings.ContainsRune(name, 0) {
		return sdk.InvalidConfig("",
			"%q is not a valid path: it must be relative to the instance's directory, without . and ..", name)
	}
	return nil
}

// makeParents creates the parent directories of a mount. The instance can write to them, but not replace the mount.
func (f *filler) makeParents(name string) error {
	if name == "." {
		return nil
	}
	if err := f.makeParents(path.Dir(name)); err != nil {
		return err
	}
	info, err := f.root.Stat(name) // the artifact may have a link to another directory of the instance
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := f.root.Mkdir(name, 0o700); err != nil {
			return err
		}
	case err != nil:
		return err
	case f.mounted[name]:
		return sdk.InvalidConfig("", "%q is a mounted file and cannot contain another one", name)
	case !info.IsDir():
		return sdk.InvalidConfig("", "%q is a file of the artifact and cannot contain a mount", name)
	}
	return f.openToInstance(name)
}

// removeArtifactFile removes a file of the artifact at the path of a mount. It refuses to remove anything else.
func (f *filler) removeArtifactFile(name string) error {
	_, err := f.root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case f.mounted[name]:
		return sdk.InvalidConfig("", "%q is mounted twice", name)
	}
	if info, err := f.root.Stat(name); err == nil && info.IsDir() {
		return sdk.InvalidConfig("", "%q is a directory", name)
	}
	return f.root.Remove(name)
}

func (f *filler) write(name string, data []byte, mode fs.FileMode) (err error) {
	out, err := f.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if _, err := out.Write(data); err != nil {
		return err
	}
	if f.gid != nil {
		if err := out.Chown(os.Geteuid(), *f.gid); err != nil {
			return err
		}
	}
	return out.Chmod(mode)
}

// workingDir creates the program's working directory if it is missing.
func (f *filler) workingDir(name string) error {
	if f.mounted[path.Clean(name)] {
		return nil // a volume
	}
	info, err := f.root.Stat(name)
	if err == nil && info.IsDir() {
		return nil
	}
	if err == nil {
		return sdk.InvalidConfig("", "%q is a file", name)
	}
	if errors.Is(err, syscall.ENOTDIR) {
		return sdk.InvalidConfig("", "%q leads through a file", name)
	}
	made := "."
	for _, element := range strings.Split(path.Clean(name), "/") {
		made = path.Join(made, element)
		if err := f.makeOwned(made); err != nil {
			return err
		}
	}
	return nil
}

func atMount(n int, m sdk.Mount, err error) error {
	var typed *sdk.Error
	if errors.As(err, &typed) {
		return sdk.InvalidConfig(fmt.Sprintf("mount[%d]", n), "%s", typed.Message)
	}
	return fmt.Errorf("mount %q: %w", m.Path, err)
}
