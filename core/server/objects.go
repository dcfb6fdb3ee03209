package server

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

type listObjectsInput struct {
	ListInput
	AtInput
	Kind   string `query:"kind" required:"true" maxLength:"63" doc:"A kind as in /v1/watch: service, instance, rollout"`
	Prefix string `query:"prefix" maxLength:"255" doc:"Only objects whose id begins with this"`
}

// StoredObject is an object as the log has it.
type StoredObject struct {
	ID     string          `json:"id"`
	Object json.RawMessage `json:"object"`
}

func (s *server) registerObjects(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/objects", "list-objects", "Stored objects of a kind, current or as of an earlier record"), s.listObjects)
}

// listObjects shows a role the same kinds as a watch stream does.
func (s *server) listObjects(ctx context.Context, in *listObjectsInput) (*pageOutput[StoredObject], error) {
	kind := core.Kind(in.Kind)
	operation := cmp.Or(shownBy[kind], "list-records")
	if err := checkRole(identity.CallerOf(ctx), operation, rules[operation]); err != nil {
		return nil, s.problem(ctx, err)
	}
	seq := cmp.Or(in.At, s.Store.Seq())
	objects, err := s.Store.List(ctx, kind, in.Prefix, in.At)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return page(in.ListInput, seq, func(yield func(string, StoredObject) bool) {
		for _, o := range objects {
			if in.reader.readsStored(kind, o.ID, o.Value) && !yield(o.ID, StoredObject{ID: o.ID, Object: o.Value}) {
				return
			}
		}
	}), nil
}
