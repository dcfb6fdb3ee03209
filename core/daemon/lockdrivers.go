package daemon

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
)

// LockDriver accepts the current content of a driver binary for a data directory, and returns its digest. A running
// daemon can launch the binary from then on.
func LockDriver(dataDir, binary string) (core.Digest, error) {
	if _, err := os.Stat(dataDir); err != nil {
		return "", fmt.Errorf("data directory: %w", err)
	}
	path, err := filepath.Abs(binary)
	if err != nil {
		return "", fmt.Errorf("driver %s: %w", binary, err)
	}
	return lockfile.Open(filepath.Join(dataDir, lockfile.Name)).Lock(path)
}
