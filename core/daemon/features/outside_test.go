package features_test

import "testing"

// inside has the loops that may run in a trial, each with the reason why the original cluster does not notice it. All
// others set loop.Loop.ActsOutside.
var inside = map[string]string{
	"advisories":   "it only downloads",
	"analyses":     "it only queries metrics",
	"backups":      "a trial needs it to restore; the restore pauses each job that writes to the repository",
	"downloads":    "it only downloads",
	"environments": "it acts through targets, and the restore pauses those that clusters can share",
	"fit":          "it writes only the store",
	"machines":     "a restored cluster has no former member",
	"members":      "a restored cluster has no former member, and a CA of its own",
	"nodes":        "it gives no lease of a paused target",
	"patching":     "it only reads registries, and updates the machines of this cluster",
	"policies":     "it writes only the store",
	"problems":     "it writes only the store; streams send the notices",
	"recovery":     "it writes only the store",
	"revisions":    "it writes only the store",
	"scaling":      "it only queries metrics",
	"services":     "it acts through targets; the restore pauses shared ones, and floating addresses that answer",
	"sweep":        "it writes only the store",
	"tasks":        "it acts through targets",
	"updates":      "it only reads registries",
	"volumes":      "it acts on the nodes of this cluster",
	"waking":       "it writes only the store",
	"witness":      "it only hands the leadership to another member of this cluster",
}

func TestEachLoopSaysWhetherItActsOutside(t *testing.T) {
	for _, l := range allLoops() {
		switch isInside := inside[l.Name] != ""; {
		case isInside && l.ActsOutside:
			t.Errorf("loop %s sets ActsOutside, so remove it from this list", l.Name)
		case !isInside && !l.ActsOutside:
			t.Errorf("a trial restore would run the loop %s. If it changes or tells anything outside of the cluster, set "+
				"ActsOutside, and add its kind to namesOutside in core/feature/backup/restore. Otherwise list it here", l.Name)
		}
	}
}
