package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// volumeSiteKinds take the damages below volumes/, where a backup or another node has the rows.
var volumeSiteKinds = []siteKind{{
	name: "backup", size: 1, volume: onFirstNode, prepare: (*ledgerSite).backUp,
	// Only a copy reveals that a volume has gone back in time.
	takes: func(d damage) bool { return isAroundVolume(d) && d.way != "older" },
}, {
	name: "volume", size: 3, volume: withCopy, takes: isAroundVolume,
	begin:   func(s *ledgerSite) { s.at, _ = s.awaitCopy() },
	prepare: func(s *ledgerSite) { s.awaitCopy() },
	check:   (*ledgerSite).checkCopy,
}, {
	name: "copy", size: 3, volume: withCopy, takes: damage.isOfVolumes,
	begin:   func(s *ledgerSite) { _, s.at = s.awaitCopy() },
	prepare: func(s *ledgerSite) { s.awaitCopy() },
	check:   (*ledgerSite).checkCopy,
}}

// volumeFolder matches the folder of the volume, whose number grows with each failover.
const volumeFolder = "volumes/db/data/[1-9]*"

// isAroundVolume leaves out the files in the volume. instar cannot tell their damage from a write of the service.
func isAroundVolume(d damage) bool {
	return d.isOfVolumes() && !strings.HasPrefix(d.path, volumeFolder+"/")
}

func (s *ledgerSite) backUp() {
	if !harness.Exists(filepath.Join(s.dir, "has-repository")) {
		repository, password := harness.ResticPlace(s.T)
		s.must(0, fmt.Sprintf("instar backup init %q -password-file %q; touch has-repository", repository, password))
	}
	s.must(0, "instar backup create")
}

// awaitCopy waits until a whole copy has all rows. It returns the indexes of the nodes of the volume and of the copy.
func (s *ledgerSite) awaitCopy() (source, holder int) {
	waittest.For(s.T, "the copy has all rows", func() error {
		view, err := s.nodes[0].API.Volume(s.Context(), "db", "data")
		if err != nil {
			return err
		}
		for i, n := range s.nodes {
			dir := volumedir.Dir(filepath.Join(n.DataDir(), "volumes"))
			slots := dir.ReplicaSlots(core.VolumeName{Service: "db", Name: "data", Number: view.Volume.Number})
			rows, _ := os.ReadFile(filepath.Join(slots.Path(dir.ReadHeld("db").Slot), "rows")) // only one node has it
			source, holder = int(view.Volume.Node[1]-'1'), i
			if string(rows) == s.rows && source != holder {
				return nil
			}
		}
		return fmt.Errorf("there are the copies %s", s.find("n?/volumes/db/data/.replica/*/rows"))
	})
	return source, holder
}

// checkCopy checks that the volume is protected again.
func (s *ledgerSite) checkCopy() {
	s.awaitCopy()
	waittest.For(s.T, "the site is well", func() error { return s.checkWell(s.at) })
}
