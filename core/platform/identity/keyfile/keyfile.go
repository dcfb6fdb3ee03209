// Package keyfile reads and writes the files of keys and certificates. After a crash a file has its old content or the
// new one, and a key that other users could read is refused.
package keyfile

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The modes of files.
const (
	Secret os.FileMode = 0o600
	Public os.FileMode = 0o644
)

// Write replaces a file durably. The directory is made if needed.
func Write(path string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return durable.WriteFile(path, data, mode)
}

// ReadSecret reads a file, and refuses one that other users can read. fs.ErrNotExist: there is none.
func ReadSecret(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return nil, core.Errorf(core.CodeDenied, "%s has mode %04o: users other than its owner may read it", path, mode).
			WithHint("if no other user has read it: chmod 600 %s; else replace the key", path)
	}
	return os.ReadFile(path)
}
