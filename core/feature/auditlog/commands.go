package auditlog

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
)

// PutStream declares a stream. A new one begins after the record after. An existing one continues after the last sent
// record, also with another receiver.
func (f *Feature) PutStream(ctx context.Context, meta core.Meta, want core.Stream, after uint64) (core.Receipt, error) {
	want.Format = core.Format
	receiver.Complete(&want)
	if err := core.CheckName("stream", want.Name); err != nil {
		return core.Receipt{}, err
	}
	if _, err := receiver.Check(&want); err != nil {
		return core.Receipt{}, err
	}
	return f.State.Update(ctx, meta, func(tx *state.Tx) error {
		if want.Content == core.StreamNotices {
			if err := state.CheckLevel(tx, "a stream of notices", core.LevelDelivery); err != nil {
				return err
			}
		}
		status, exists := state.StreamStates.Get(tx, want.Name)
		if !exists {
			status.Seq = min(after, tx.Seq())
		}
		status.Format, status.Name, status.Credentials, status.Failing = core.Format, want.Name, nil, nil
		state.Streams.Put(tx, want.Name, want)
		state.StreamStates.Put(tx, want.Name, status)
		return nil
	})
}

// DeleteStream deletes a stream. Its receiver keeps the records.
func (f *Feature) DeleteStream(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return f.State.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := state.Streams.Find(tx, name); err != nil {
			return err
		}
		state.Streams.Delete(tx, name)
		state.StreamStates.Delete(tx, name)
		return nil
	})
}
