package state

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
)

// Writer limits what Update writes for a loop of the leader, or for an operation of the API. It travels in the
// context, so it also holds for the commands that they call, and for their jobs.
type Writer struct {
	// Kinds are the kinds of objects that the loop has declared to write or delete.
	Kinds []core.Kind
	// DuringRecovery allows transactions while IsFrozen.
	DuringRecovery bool
	// Undeclared is called before a write of another kind is proposed. Its error refuses the transaction. nil: all
	// kinds may be written.
	Undeclared func(kind core.Kind, verb core.Verb) error
}

type writerKey struct{}

// WithWriter returns a context in which Update checks each transaction against w.
func WithWriter(ctx context.Context, w *Writer) context.Context {
	return context.WithValue(ctx, writerKey{}, w)
}

// WithDefaultWriter returns a context in which Update writes nothing while IsFrozen, unless ctx has a Writer already.
func WithDefaultWriter(ctx context.Context) context.Context {
	if ctx.Value(writerKey{}) != nil {
		return ctx
	}
	return WithWriter(ctx, &Writer{})
}

// runAs is run with the limits of the context's Writer, if it has one.
func (tx *Tx) runAs(ctx context.Context, fn func(*Tx) error) ([]core.Op, error) {
	w, limited := ctx.Value(writerKey{}).(*Writer)
	if !limited {
		return tx.run(fn)
	}
	if !w.DuringRecovery {
		if err := CheckNotFrozen(tx); err != nil {
			return nil, err
		}
	}
	ops, err := tx.run(fn)
	if err != nil || w.Undeclared == nil {
		return ops, err
	}
	for i := range ops {
		isPrecondition := ops[i].Delete && ops[i].IfSeq == 0 // of RequireAbsent
		if isPrecondition || slices.Contains(w.Kinds, ops[i].Kind) {
			continue
		}
		if err := w.Undeclared(ops[i].Kind, core.Verb(tx.meta.Verb)); err != nil {
			return nil, err
		}
	}
	return ops, nil
}
