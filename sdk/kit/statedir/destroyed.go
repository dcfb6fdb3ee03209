package statedir

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// remembered is how long a driver must remember a destroyed id.
const remembered = 30 * 24 * time.Hour

// MarkDestroyed records for 30 days that an instance's id must not be created again. Destroy calls it first, also for
// an unknown id, because its Create may arrive later. The id may be any text. If dir is empty because the driver is not
// configured yet, the error is sdk.Unavailable.
func MarkDestroyed(dir, id string) error {
	if dir == "" {
		return sdk.Unavailable(time.Second, "the driver is not configured yet")
	}
	return durable.Explain(mark(dir, tombstone(dir, id)), dir)
}

// Destroy calls MarkDestroyed, and then destroy. If the disk is full or read-only, it calls destroy nevertheless and
// marks the id afterwards: an instance must be able to stop, and its removal may free space.
func Destroy(dir, id string, destroy func() error) error {
	unmarked := MarkDestroyed(dir, id)
	isUnwritable := errors.Is(unmarked, syscall.ENOSPC) || errors.Is(unmarked, syscall.EDQUOT) ||
		errors.Is(unmarked, syscall.EROFS)
	if unmarked != nil && !isUnwritable {
		return unmarked
	}
	if err := destroy(); err != nil || unmarked == nil {
		return err
	}
	return MarkDestroyed(dir, id)
}

func mark(dir, path string) error {
	err := os.Mkdir(filepath.Dir(path), 0o700)
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	now := time.Now() // a repeated Destroy starts the 30 days again
	if err := errors.Join(file.Close(), os.Chtimes(path, now, now)); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}

// IsDestroyed reports whether MarkDestroyed was called for the id. Create must then return sdk.Conflict.
func IsDestroyed(dir, id string) bool {
	_, err := os.Lstat(tombstone(dir, id))
	return err == nil
}

// PruneDestroyed removes the records that are older than 30 days. Call it in Prune.
func PruneDestroyed(dir string) error {
	folder := filepath.Dir(tombstone(dir, ""))
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || time.Since(info.ModTime()) < remembered {
			continue // just removed, or not old enough
		}
		if err := os.Remove(filepath.Join(folder, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// tombstone returns the path of the file that marks an id as destroyed. An id of the daemon is a valid file name.
func tombstone(dir, id string) string {
	if !IsID(id) {
		sum := sha256.Sum256([]byte(id))
		id = "=" + hex.EncodeToString(sum[:])
	}
	return filepath.Join(dir, "tombstones", id)
}
