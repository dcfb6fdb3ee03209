// Package storemark records beside the store of a single node how far that store has come. A node without other
// members has no other way to notice that its store was replaced by an older copy. Such a store would admit revoked
// tokens, and would not know the running instances.
package storemark

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const fileName = "store-mark.json"

// keptChanges limits Mark.Changes.
const keptChanges = 100

// Position is a place in the history of a cluster.
type Position struct {
	Cluster    string `json:"cluster"` // the id
	Generation uint64 `json:"generation"`
	Seq        uint64 `json:"seq"`
}

// Mark is the content of the file. It is written after the store, so it is never ahead of a store that is intact.
type Mark struct {
	Format int `json:"format"`
	Position
	Time time.Time `json:"time"`
	// Credentials has the ids of the API tokens and join tokens that exist at the position.
	Credentials map[core.Kind][]string `json:"credentials"`
	// Changes are the records that people have made after record ChangesAfter, the oldest first.
	Changes      []core.LostRecord `json:"changes,omitempty"`
	ChangesAfter uint64            `json:"changes_after"`
}

// Read returns the mark of a data directory. A missing or damaged file gives the zero Mark, which is ahead of no store.
func Read(dataDir string) Mark {
	var m Mark
	if err := durable.ReadJSON(filepath.Join(dataDir, fileName), &m); err != nil || m.Format != core.Format {
		return Mark{}
	}
	return m
}

// Write replaces the mark of a data directory.
func (m *Mark) Write(dataDir string) error {
	m.Format = core.Format
	return durable.WriteJSON(filepath.Join(dataDir, fileName), m)
}

// Remove deletes the mark of a data directory, if it has one.
func Remove(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, fileName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// IsAheadOf reports whether a store at a position lacks records that this node has had.
func (m *Mark) IsAheadOf(p Position) bool {
	if m.Cluster != p.Cluster {
		return false
	}
	if m.Generation != p.Generation {
		return m.Generation > p.Generation
	}
	return m.Seq > p.Seq
}

// AddChanges appends later changes, and forgets the oldest ones.
func (m *Mark) AddChanges(changes []core.LostRecord) {
	m.Changes = append(m.Changes, changes...)
	if excess := len(m.Changes) - keptChanges; excess > 0 {
		m.ChangesAfter = max(m.ChangesAfter, m.Changes[excess-1].Seq)
		m.Changes = m.Changes[excess:]
	}
}

// Lost returns the changes of people that an older store lacks, revocations first. If isComplete is false, it lacks
// earlier ones, too.
func (m *Mark) Lost(p Position) (lost []core.LostRecord, isComplete bool) {
	hasSameLog := m.Generation == p.Generation
	var others []core.LostRecord
	for _, change := range m.Changes {
		switch {
		case hasSameLog && change.Seq <= p.Seq:
		case change.Revocation:
			lost = append(lost, change)
		default:
			others = append(others, change)
		}
	}
	return append(lost, others...), hasSameLog && m.ChangesAfter <= p.Seq
}

// Lister lists the objects of a store or of a snapshot.
type Lister interface {
	List(ctx context.Context, kind core.Kind, prefix string, at uint64) ([]core.Object, error)
}

// Revocations returns the writes that delete the credentials of an older state which have been revoked since.
func (m *Mark) Revocations(ctx context.Context, older Lister) (ops []core.Op, err error) {
	for _, kind := range []core.Kind{core.KindToken, core.KindJoinToken} {
		objects, err := older.List(ctx, kind, "", 0)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			if !slices.Contains(m.Credentials[kind], o.ID) {
				ops = append(ops, core.Op{Kind: kind, ID: o.ID, Delete: true, IfSeq: core.AnySeq})
			}
		}
	}
	return ops, nil
}
