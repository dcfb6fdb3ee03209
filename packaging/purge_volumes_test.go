package packaging

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	volumeFile = "var/lib/instar/volumes/db/data/1/table"
	markerFile = "var/lib/instar/volumes.created/db/data/1"
	storeFile  = "var/lib/instar/store/state.db"
)

// machineWithVolume has an administrator who agrees to the purge of instar's own data, and gives an answer about
// volumes.
func machineWithVolume(t *testing.T, answer string) *machine {
	t.Helper()
	m := newMachine(t)
	m.dpkg("-i", m.deb)
	for _, path := range []string{"var/lib/instar/drivers.json", volumeFile, markerFile, storeFile} {
		m.write(filepath.Join(m.root, path), "{}")
	}
	m.answer("true")
	if answer != "" {
		file := filepath.Join(t.TempDir(), "answers")
		m.write(file, "instar instar/purge-volumes boolean "+answer+"\n")
		m.run("debconf-set-selections", file)
	}
	return m
}

func TestPurgeKeepsVolumesUnlessToldTo(t *testing.T) {
	t.Parallel()
	for answer, stay := range map[string]bool{"": true, "false": true, "true": false} {
		t.Run("answer="+answer, func(t *testing.T) {
			t.Parallel()
			m := machineWithVolume(t, answer)
			out := m.dpkg("-P", "instar")
			if m.has(volumeFile) != stay || m.has(markerFile) != stay || m.has("var/lib/instar") != stay || m.has(storeFile) {
				t.Errorf("the volume is left: %v, want %v; the store is left: %v\n%s",
					m.has(volumeFile), stay, m.has(storeFile), out)
			}
			if strings.Contains(out, "the volumes of services stay") != stay {
				t.Errorf("the purge says\n%s", out)
			}
		})
	}
}

// The disk is a file system in memory, in a mount namespace of the test.
func TestPurgeWithADiskForVolumes(t *testing.T) {
	t.Parallel()
	const script = `set -e
disk=$DPKG_ROOT/var/lib/instar/volumes
mount -t tmpfs disk "$disk"
touch "$disk/on-the-disk"
dpkg --root="$DPKG_ROOT" --log=/dev/null --force-script-chrootless --force-not-root -P instar
ls "$disk"`
	for answer, stay := range map[string]bool{"": true, "true": false} {
		t.Run("answer="+answer, func(t *testing.T) {
			t.Parallel()
			m := machineWithVolume(t, answer)
			out := m.run("unshare", "--map-root-user", "--mount", "sh", "-c", script)
			if strings.Contains(out, "on-the-disk") != stay || m.has(storeFile) {
				t.Errorf("the data on the disk must stay: %v; the store is left: %v\n%s", stay, m.has(storeFile), out)
			}
		})
	}
}
