package backups

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// restic by itself would report success, and refer to the lost pack in every later backup.
func TestBackupSavesLostPacksAgain(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for name, path := range map[string]string{
		"oldest": os.Getenv("PATH"),
		"newest": filepath.Dir(harness.DevelopmentTool(t, "restic")) + ":" + os.Getenv("PATH"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkLostPacks(newBackedUp(t, path))
		})
	}
}

func checkLostPacks(b *harness.BackedUp) {
	const largestPack = "$(ls -S data/*/* | head -n 1)"
	b.InVolume("head -c 12M /dev/urandom >large")
	sum := b.InVolume("cksum large")
	initBackups(b, "-append-only")
	if out := b.Must("backup", "create"); strings.Contains(out, "warning:") {
		b.Error(out)
	}

	harness.ScriptIn(b.T, b.Repository, "rm "+largestPack)
	b.FailsSaying([]string{"backup", "create"}, "restic rebuild-index")
	b.MustContain(b.Must("backup", "list"), "lacks packs")

	initBackups(b, "-append-only=false")
	b.MustContain(b.Must("backup", "create"), "the store has lost 1 pack")
	b.MustContain(b.Must("status"), "earlier backups may be damaged")
	b.Must("backup", "check")

	// A pack that is cut off counts as lost.
	harness.ScriptIn(b.T, b.Repository, "truncate -s 1M "+largestPack)
	b.MustContain(b.Must("backup", "create"), "the store has lost 1 pack")
	b.MustContain(b.Must("backup", "create"), "! backup", "the last check has failed")
	b.InVolume("rm large")
	b.Must("backup", "restore", "db", "-yes")
	b.MustContain(b.InVolume("cksum large"), sum)
}
