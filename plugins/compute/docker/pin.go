package docker

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// resolvedFor is how long Prune spares an image that was resolved and not fetched: its service may not be saved yet.
const resolvedFor = time.Hour

// pinRecord is the record of an image that was resolved or fetched. Only such an image is copied for other nodes.
type pinRecord struct {
	Repository string `json:"repository,omitempty"` // empty: no registry has the image
	Fetched    bool   `json:"fetched,omitempty"`    // since the last Resolve
}

func (t *target) readPin(d string) (pin pinRecord, exists bool) {
	err := durable.ReadJSON(t.digestFile(pinsDir, d), &pin)
	return pin, err == nil
}

// notePin records that an image was resolved or fetched now.
func (t *target) notePin(ctx context.Context, s source, d string, fetched bool) error {
	unlock, err := t.holding.Lock(ctx, d)
	if err != nil {
		return err
	}
	defer unlock()
	old, exists := t.readPin(d)
	pin := pinRecord{Repository: old.Repository, Fetched: fetched}
	if s.ref != nil {
		pin.Repository = s.ref.Name()
	}
	if exists && pin == old {
		return t.touch(pinsDir, d)
	}
	return durable.Explain(durable.WriteJSON(t.digestFile(pinsDir, d), pin), t.dir)
}

// hasCopyOf reports whether the driver has a copy of an image of the source's repository.
func (t *target) hasCopyOf(s source, d string) bool {
	pin, _ := t.readPin(d)
	return pin.Repository == s.ref.Name() && t.copies.Has(digest.Digest(d))
}

// pruneCopies removes the records and copies of the images that are not in keep, and returns the freed bytes. It
// records the others, which an earlier version of the driver may have pinned.
func (t *target) pruneCopies(ctx context.Context, keep []string) (freed int64, err error) {
	began := time.Now()
	pinned, pinnedErr := t.digestsIn(pinsDir)
	copied, copiedErr := t.digestsIn(copiesDir)
	failed := []error{pinnedErr, copiedErr}
	for _, d := range slices.Compact(sorted(slices.Concat(pinned, copied))) {
		if !slices.Contains(keep, d) {
			size, err := t.removeCopy(ctx, d, began)
			freed, failed = freed+size, append(failed, err)
		}
	}
	for _, d := range keep {
		if pin, _ := t.readPin(d); digestRE.MatchString(d) && !pin.Fetched {
			failed = append(failed, t.notePin(ctx, source{}, d, true))
		}
	}
	return freed, errors.Join(failed...)
}

// removeCopy removes the record and the copy of an image, unless that was needed after a time.
func (t *target) removeCopy(ctx context.Context, d string, unusedSince time.Time) (int64, error) {
	unlock, err := t.holding.Lock(ctx, d)
	if err != nil {
		return 0, err
	}
	defer unlock()
	if pin, _ := t.readPin(d); !pin.Fetched {
		unusedSince = unusedSince.Add(-resolvedFor)
	}
	if info, err := os.Stat(t.digestFile(pinsDir, d)); err == nil && info.ModTime().After(unusedSince) {
		return 0, nil
	}
	freed, err := t.copies.Remove(digest.Digest(d))
	return freed, errors.Join(err, os.RemoveAll(t.digestFile(pinsDir, d)))
}
