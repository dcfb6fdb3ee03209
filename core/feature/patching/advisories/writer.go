package advisories

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// writer collects changed assessments, and writes many in one transaction.
type writer struct {
	controller *controller
	waiting    []core.Assessment
	size       int
	changed    int
}

func (w *writer) add(ctx context.Context, sbom *core.Bill, a core.Assessment) error {
	a.Format, a.Driver, a.Digest, a.Bill = core.Format, sbom.Driver, sbom.Digest, sbom.Document
	if lacksGap(&a, sbom) {
		a.Unknown = append(a.Unknown, sbom.Gap())
	}

	view := w.controller.State.View()
	if before, there := state.Assessments.Get(view, core.BillID(a.Driver, a.Digest)); there &&
		!w.controller.follows(&before, &a) {
		return nil
	}
	data, err := json.Marshal(a)
	if err != nil {
		return err
	}
	w.waiting = append(w.waiting, a)
	w.size += len(data)
	if w.size < maxBytes && len(w.waiting) < most {
		return nil
	}
	return w.flush(ctx)
}

// lacksGap reports whether an assessment does not say that its SBOM is incomplete. Reports read only assessments.
func lacksGap(a *core.Assessment, sbom *core.Bill) bool {
	return sbom.Gap() != "" && !slices.Contains(a.Unknown, sbom.Gap())
}

func (w *writer) flush(ctx context.Context) error {
	if len(w.waiting) == 0 {
		return nil
	}
	_, err := w.controller.State.Update(ctx, core.VerbAdvisoriesAssess.By(loop.Principal, ""), func(tx *state.Tx) error {
		for i := range w.waiting {
			now := w.waiting[i]
			id := core.BillID(now.Driver, now.Digest)
			if _, there := state.SBOMs.Get(tx, id); !there {
				continue
			}
			before, there := state.Assessments.Get(tx, id)
			if !there {
				now.At = w.controller.Now().UTC().Round(0)
				now.Follow(state.Formerly(tx, id))
			} else if !w.controller.follows(&before, &now) {
				continue
			}
			state.Assessments.Put(tx, id, now)
		}
		return nil
	})
	w.changed += len(w.waiting)
	w.waiting, w.size = w.waiting[:0], 0
	return err
}

// follows sets the times of an assessment that replaces another one, and reports whether its content has changed.
func (c *controller) follows(before, now *core.Assessment) bool {
	now.At = c.Now().UTC().Round(0)
	now.Follow(before)
	dated := *now
	dated.At = before.At
	return !same(before, &dated)
}

// same reports whether two objects have the same JSON.
func same(a, b any) bool {
	one, errOne := json.Marshal(a)
	other, errOther := json.Marshal(b)
	return errOne == nil && errOther == nil && bytes.Equal(one, other)
}
