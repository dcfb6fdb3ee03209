package uploads

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

type missingInput struct {
	route.ServiceInput
	Body core.Pieces
}

type pieceInput struct {
	route.ServiceInput
	Digest  core.Digest `path:"digest" maxLength:"71" doc:"Of the body: sha256:…"`
	RawBody []byte
}

// Routes returns the operations of the API. The leader answers them, because it pins artifacts.
func (s *Store) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "find-missing-pieces", Path: "POST /v1/services/{service}/pieces",
			Summary: "Name the pieces of an upload that the leader lacks",
			Roles:   route.Deployers, Scope: route.PathService, Verb: route.NoRecord, MaxBody: 1 << 20,
		}, func(_ context.Context, in *missingInput) (core.Pieces, error) {
			missing, err := s.Missing(in.Service, in.Body.Digests)
			return core.Pieces{Digests: missing}, err
		}),
		route.Raw(route.Operation{
			ID: "upload-piece", Path: "PUT /v1/services/{service}/pieces/{digest}",
			Summary: "Send a piece of an upload",
			Roles:   route.Deployers, Scope: route.PathService, Verb: route.NoRecord, MaxBody: core.MaxPieceBytes,
		}, func(_ context.Context, in *pieceInput) (*struct{}, error) {
			return nil, s.Put(in.Service, in.Digest, in.RawBody)
		}),
	}
}
