package simulate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The contents of a file that never changes, before and after a disk has damaged it.
const intact, damaged = "all is well", "all is hell"

// damageCopy changes a byte in the copy of db, but neither the size nor the date of its file. The command that follows,
// "verify" or "move", must not leave the damage there.
func (p *player) damageCopy(ctx context.Context, command string) error {
	view := p.volumeOf(ctx, db)
	if len(p.running) > 0 || !p.canCopy(ctx, &view) {
		return nil
	}

	name := fmt.Sprint("still-", p.Steps)
	if err := writeOld(filepath.Join(view.Directory, name), intact); err != nil {
		return err
	}
	if err := p.awaitCopy(ctx); err != nil {
		return err
	}
	holder := p.nodeOf(ctx, "$copy", db)
	if !hasText(p.inCopy(holder, name), intact) { // the copy is being replaced
		return nil
	}
	if err := writeOld(p.inCopy(holder, name), damaged); err != nil {
		return err
	}

	if command == "verify" {
		return p.verifyDamaged(ctx, holder, name)
	}
	r, err := p.typeAside(ctx, parseStep("admin@n1 instar volume move "+db+" -yes -to "+holder))
	if err == nil && r.exit == 0 && !hasText(filepath.Join(p.volumeOf(ctx, db).Directory, name), intact) {
		return violated("damage", "a move has given %s the damaged file %s of its copy", db, name)
	}
	return err
}

func (p *player) verifyDamaged(ctx context.Context, holder, name string) error {
	r, err := p.typeAside(ctx, parseStep("admin@n1 instar volume verify "+db))
	isFound := strings.Contains(r.stdout+r.stderr, name)
	if err != nil || r.exit != 0 && !isFound {
		return err
	}
	if hasText(p.inCopy(holder, name), damaged) {
		return violated("damage", "%s is still damaged on %s after: %s%s", name, holder, r.stdout, r.stderr)
	}

	status, err := p.api().Status(ctx)
	isNamed := slices.ContainsFunc(status.Risks, func(r core.Risk) bool { return r.Code == core.ProblemCopyDiffered })
	if err == nil && r.exit != 0 && !isNamed {
		return violated("loss", "the status does not name the damage of %s on %s", name, holder)
	}
	return err
}

// heldSlot returns the directory of a node's copy of db that a failover would use; empty: it has none.
func (w *world) heldSlot(i int) string {
	var held struct{ Slot string }
	_ = durable.ReadJSON(filepath.Join(w.disk(i), ".replicas", db+".json"), &held) // it may have no copy
	return held.Slot
}

func (w *world) inCopy(node, name string) string {
	i := w.index(node)
	return filepath.Join(w.disk(i), db, "data/.replica", w.heldSlot(i), name)
}

// writeOld writes a file, always with the same date.
func writeOld(path, text string) error {
	date := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	return errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, date, date))
}

func hasText(path, text string) bool {
	found, err := os.ReadFile(path)
	return err == nil && string(found) == text
}
