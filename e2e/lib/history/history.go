// Package history makes a node old: it adds the records of a task that has run once a minute to its store.
package history

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/fsm"
)

// TwoYears is about the number of records that such a task writes in two years.
const TwoYears = 8_500_000

// Options describe a history.
type Options struct {
	Records int // about so many are added
	// Packed packs them on the way, like a node that has always had this version. Otherwise the store is that of a node
	// before its upgrade, and needs about 1 KiB for each record.
	Packed bool
	// Window is the number of the newest records that stay unpacked; 0: as in the product.
	Window uint64
}

// Append adds a history that ends now to the store in a data directory. The node must have been stopped in order, and
// be the only member; others can join afterwards. Its objects stay the same. Its records are dated back, so earlier
// checkpoints of the log no longer match.
func Append(ctx context.Context, dataDir string, options Options) (err error) {
	path := filepath.Join(dataDir, "store", "state.db")
	original, err := fsm.Open(path, fsm.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, original.Close()) }()

	incoming, err := original.NewIncoming("aged")
	if err != nil {
		return err
	}
	if err := incoming.Abort(); err != nil { // a machine creates the file at this path
		return err
	}
	defer func() { _ = os.Remove(incoming.Path()) }() // it remains only after an error

	aged, err := fsm.Open(incoming.Path(), fsm.Options{
		Window: options.Window, FlushBytes: math.MaxInt, PendingBytes: math.MaxInt,
	})
	if err != nil {
		return err
	}
	w := &writer{machine: aged, packs: options.Packed, versions: map[object]uint64{}}
	if err := errors.Join(w.writeLog(ctx, original, options.Records/recordsPerRun), aged.Close()); err != nil {
		return err
	}

	// Raft's log lacks these records, so a node that joins must get the file. The next start drops a log that ends before
	// an installed file.
	configuration, at, err := original.Configuration()
	if err != nil {
		return err
	}
	if err := incoming.Place(at.RaftIndex+w.seq+1000, at.RaftTerm, configuration, at.ConfigIndex); err != nil {
		return err
	}
	return original.Install(incoming)
}

type object struct {
	kind core.Kind
	id   string
}

// writer applies records to a machine in large batches.
type writer struct {
	machine  *fsm.Machine
	packs    bool
	batch    [][]byte
	seq      uint64
	versions map[object]uint64
	err      error
}

const batchRecords = 1 << 16

func (w *writer) writeLog(ctx context.Context, original *fsm.Machine, runs int) error {
	identity, err := fsm.EncodeIdentity(original.Identity())
	if err != nil {
		return err
	}
	if _, err := w.machine.Apply([]fsm.Entry{{Index: 1, Term: 1, Data: identity}}); err != nil {
		return err
	}

	records, _, err := original.Records(0, math.MaxInt, math.MaxInt)
	if err != nil {
		return err
	}
	age := time.Duration(runs+1) * time.Minute
	for _, record := range records {
		record.Txn.Meta.Time = record.Txn.Meta.Time.Add(-age)
		w.add(record.Txn)
	}

	t := newTask(w, time.Unix(0, original.Position().Time).Add(-age))
	for range runs {
		t.run()
		if len(w.batch) < batchRecords {
			continue
		}
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	t.remove()
	return w.flush(ctx)
}

// add makes each operation depend on the current version of its object.
func (w *writer) add(txn core.Txn) {
	w.seq++
	for i := range txn.Ops {
		op := &txn.Ops[i]
		key := object{op.Kind, op.ID}
		op.IfSeq, w.versions[key] = w.versions[key], w.seq
		if op.Delete {
			delete(w.versions, key)
		}
	}

	raw, err := audit.Encode(txn)
	w.batch, w.err = append(w.batch, raw), errors.Join(w.err, err)
}

func (w *writer) flush(ctx context.Context) error {
	if err := errors.Join(w.err, ctx.Err()); err != nil {
		return err
	}
	outcomes, err := w.machine.Apply([]fsm.Entry{{Index: 1 + w.seq, Term: 1, Data: fsm.EncodeGroup(w.batch)}})
	if err != nil {
		return err
	}
	for _, outcome := range outcomes[0] {
		if outcome.Err != nil {
			return outcome.Err
		}
	}
	w.batch = nil

	if err := w.machine.Flush(); err != nil || !w.packs {
		return err
	}
	_, err = w.machine.Pack(ctx, nil)
	return err
}
