package lockfile

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Digest returns the SHA-256 of a file.
func Digest(path string) (core.Digest, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // read only
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return "", fmt.Errorf("digest of %s: %w", path, err)
	}
	return core.Digest("sha256:" + hex.EncodeToString(hash.Sum(nil))), nil
}

// replace writes a file. After a crash it has the old or the new content. The new file has the owner of the old one,
// because the command may run as root and the daemon as another user.
func replace(path string, data []byte) (err error) {
	file, err := os.CreateTemp(filepath.Dir(path), ".new-"+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(file.Name()) // its error would be less important than the returned one
		}
	}()
	_, err = file.Write(data)
	owner := path
	if _, missing := os.Stat(path); errors.Is(missing, fs.ErrNotExist) {
		owner = filepath.Dir(path)
	}
	if err = errors.Join(err, sameOwner(file, owner), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return durable.Rename(file.Name(), path)
}

// sameOwner gives a file the owner of another one, if this process may do that.
func sameOwner(file *os.File, as string) error {
	info, err := os.Stat(as)
	if err != nil {
		return err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 || stat.Uid == 0 {
		return nil
	}
	return file.Chown(int(stat.Uid), int(stat.Gid))
}
