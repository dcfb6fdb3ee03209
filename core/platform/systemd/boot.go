package systemd

import (
	"os"
	"path/filepath"
	"strings"
)

// BootID returns an id that changes with each start of the machine; empty: unknown. It reads /proc below root if that
// is mounted, and this machine's otherwise.
func BootID(root string) string {
	const file = "/proc/sys/kernel/random/boot_id"
	id, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		id, _ = os.ReadFile(file)
	}
	return strings.TrimSpace(string(id))
}
