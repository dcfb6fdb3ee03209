package restic

import (
	"bytes"
	"context"
	"errors"
	"regexp"
)

// lostPack matches what `restic check` says about a pack that is missing, or cut off.
var lostPack = regexp.MustCompile(`^pack ([0-9a-f]+): (does not exist|unexpected file size)`)

// LostPacks returns the ids of the packs that restic's index lists, but that the store lacks or has with another size.
// Backup trusts that index, and does not save their data again. LostPacks takes no lock, and reads no pack.
func (r *Repository) LostPacks(ctx context.Context) (ids []string, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	// The rest of a check reads every directory of every snapshot.
	compared := errors.New("the packs are compared")
	steps := &lines{each: func(line []byte) {
		if bytes.HasPrefix(line, []byte("check snapshots")) {
			stop(compared)
		}
	}}
	collect := func(line []byte) {
		if found := lostPack.FindSubmatch(line); found != nil {
			ids = append(ids, string(found[1]))
		}
	}

	err = r.run(ctx, call{
		args: []string{"check", "--no-lock", "--with-cache"}, stdout: steps, onMessage: collect, yields: true,
	})
	if len(ids) > 0 || errors.Is(err, compared) {
		return ids, nil
	}
	return nil, err
}

// RepairIndex makes restic's index agree with the packs in the store. It deletes no data. It waits for the lock of
// another process, until that is stale.
func (r *Repository) RepairIndex(ctx context.Context) error {
	args := []string{"repair", "index"}
	if Installed(ctx).isBefore(16) {
		args = []string{"rebuild-index"}
	}
	return r.runLocked(ctx, call{args: args, yields: true}, staleAfter)
}
