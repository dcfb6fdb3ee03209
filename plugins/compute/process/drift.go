package process

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
)

// difference is one change of an instance since its creation.
type difference struct {
	what, got string // part of the fingerprint, so it must be the same in every version
	cause     string // for people
	since     time.Time
}

// differences compares an instance with its record.
func (v *inspector) differences(i *instance) ([]difference, error) {
	var found []difference
	if i.rec.Tree != "" {
		sum, err := v.tree(i.rec.Tree)
		if err != nil {
			return nil, err
		}
		if sum != i.rec.TreeSum {
			dir := filepath.Join(v.t.dir, "artifacts", "trees", i.rec.Tree)
			found = append(found, difference{
				what: "artifact", got: sum, cause: "the unpacked artifact in " + dir + " has changed",
			})
		}
	}
	for _, m := range i.rec.Mounts {
		if sum := mountSum(i.root(), m); sum != m.Sum {
			found = append(found, difference{
				what: "mount " + m.Path, got: sum, cause: "the mounted file " + m.Path + " has changed",
			})
		}
	}
	if p := i.rec.Program; p != nil {
		if sum := v.t.programs.sum(p.Path); sum != p.Sum {
			found = append(found, programDifference(p.Path, sum))
		}
	}
	if d, changed := v.executedDifference(i); changed {
		found = append(found, d)
	}
	found = append(found, v.t.secretDifferences(i)...)
	found = append(found, i.etcDifferences()...)
	if state, _ := i.status(); state == sdk.StateRunning && i.group.Exists() {
		if limits := i.group.Settings(); limits != i.rec.Limits {
			found = append(found, difference{
				what: "limits", got: limits,
				cause: fmt.Sprintf("the limits of the control group are %q and were %q", limits, i.rec.Limits),
			})
		}
	}
	return found, nil
}

// programDifference describes the change of a program. It names the file itself, because the command may be a link.
func programDifference(path, sum string) difference {
	d := difference{what: "program", got: sum}
	if file, err := filepath.EvalSymlinks(path); err == nil {
		path = file
	}
	switch sum {
	case programMissing:
		d.cause = path + " is missing"
		return d
	case programUnreadable:
		d.cause = path + " cannot be read"
	default:
		d.cause = path + " has changed"
	}
	if info, err := os.Stat(path); err == nil {
		at := info.Sys().(*syscall.Stat_t).Ctim // not the modification time, which packages set to the time of their build
		d.since = time.Unix(at.Sec, 0).UTC()
	}
	return d
}

// driftOf converts differences to an sdk.Drift.
func driftOf(found []difference) *sdk.Drift {
	drift := &sdk.Drift{}
	for _, d := range found {
		drift.Changes = append(drift.Changes, d.cause)
		if !d.since.IsZero() && (drift.Since.IsZero() || d.since.Before(drift.Since)) {
			drift.Since = d.since
		}
	}
	return drift
}
