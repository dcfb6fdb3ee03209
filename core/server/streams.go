package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
)

type streamInput struct {
	WriteInput
	Name  string `path:"name" maxLength:"63"`
	After uint64 `query:"after" doc:"Begin a new stream after this record; 0: with the first one"`
	Body  core.Stream
}

func (s *server) registerStreams(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/audit/streams", "list-streams", "Streams of the audit log to other systems, with their progress"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.StreamView], error) {
			v := s.State.View()
			every := func(core.Stream) bool { return true }
			view := func(name string, stream core.Stream) core.StreamView {
				status, _ := state.StreamStates.Get(v, name)
				return core.StreamView{Stream: stream, Status: status, Behind: v.Seq() - min(status.Seq, v.Seq())}
			}
			return page(*in, v.Seq(), mapTable(state.Streams.All(v), every, view)), nil
		})
	huma.Register(api, op(http.MethodPut, "/v1/audit/streams/{name}", "put-stream", "Send the audit log, or its checkpoints, to another system"), s.putStream)
	huma.Register(api, op(http.MethodDelete, "/v1/audit/streams/{name}", "delete-stream", "Delete a stream; the other system keeps the records"),
		func(ctx context.Context, in *struct {
			WriteInput
			Name string `path:"name" maxLength:"63"`
		},
		) (*output[core.Receipt], error) {
			receipt, err := s.State.Update(ctx, s.meta(ctx, in.WriteInput, "stream.delete"), func(tx *state.Tx) error {
				if _, err := state.Streams.Find(tx, in.Name); err != nil {
					return err
				}
				state.Streams.Delete(tx, in.Name)
				state.StreamStates.Delete(tx, in.Name)
				return nil
			})
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.Receipt]{Body: receipt}, nil
		})
}

// putStream declares a stream. An existing one continues after the last sent record, also with another receiver.
func (s *server) putStream(ctx context.Context, in *streamInput) (*output[core.Receipt], error) {
	want := in.Body
	want.Name, want.Format = in.Name, core.Format
	receiver.Complete(&want)
	err := core.CheckName("stream", want.Name)
	if err == nil {
		_, err = receiver.Check(&want)
	}
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	receipt, err := s.State.Update(ctx, s.meta(ctx, in.WriteInput, "stream.put"), func(tx *state.Tx) error {
		if want.Content == core.StreamNotices {
			if err := state.CheckLevel(tx, "a stream of notices", core.LevelDelivery); err != nil {
				return err
			}
		}
		status, exists := state.StreamStates.Get(tx, want.Name)
		if !exists {
			status.Seq = min(in.After, tx.Seq())
		}
		status.Format, status.Name, status.Credentials, status.Failing = core.Format, want.Name, nil, nil
		state.Streams.Put(tx, want.Name, want)
		state.StreamStates.Put(tx, want.Name, status)
		return nil
	})
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[core.Receipt]{Body: receipt}, nil
}
