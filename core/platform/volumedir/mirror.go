package volumedir

import (
	"context"
	"path/filepath"
	"slices"
)

// Mirror is a directory that follows a volume, like a snapshot that is refreshed again and again. It is never synced:
// the first pass of a new Mirror compares everything.
type Mirror struct {
	From, To string
	Bytes    int64 // in its files, after the last pass

	since Mark
	known []uint64
}

// CopyAhead is a pass during which programs may write. It refuses to fill the disk.
func (m *Mirror) CopyAhead(ctx context.Context) error {
	err := m.checkRoom()
	if err != nil {
		return err
	}
	next, err := NewMark(m.From)
	if err == nil {
		err = m.CopyRest(ctx)
	}
	if err == nil {
		m.since = next
	}
	return err
}

// CopyRest copies what has changed since the last CopyAhead began. The mirror is exact if nothing writes meanwhile.
func (m *Mirror) CopyRest(ctx context.Context) error {
	r := &refresher{since: m.since.validated(), known: m.known}
	m.known = nil // the pass after an interrupted one compares everything
	err := r.refreshTree(ctx, m.From, m.To)
	if err != nil {
		return err
	}
	slices.Sort(r.seen)
	m.known, m.Bytes = r.seen, r.sum.Bytes
	_, err = Existing(m.From) // refreshTree takes a missing volume for an empty one
	return err
}

func (m *Mirror) checkRoom() error {
	dir := filepath.Dir(m.To)
	if sharesBlocks(m.From, dir) {
		return checkRoom(dir, 0)
	}
	needs, err := diskUsage(m.From)
	if err != nil {
		return err
	}
	has, err := diskUsage(m.To)
	if err != nil {
		return err
	}
	return checkRoom(dir, max(0, needs-has))
}
