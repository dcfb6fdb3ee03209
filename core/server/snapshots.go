package server

import (
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

type restoreInput struct {
	WriteInput
	From    string `query:"from" maxLength:"2048" doc:"Address of the file; default: the request's body is the file"`
	Rebuild bool   `query:"rebuild" doc:"Approve the recovery as soon as every node has reported its instances"`

	AcceptLostSecrets bool `query:"accept_lost_secrets" doc:"Restore although the cluster lacks keys of the snapshot's secrets"`

	body io.Reader
}

// Resolve implements huma.Resolver: the body is read as a stream.
func (in *restoreInput) Resolve(ctx huma.Context) []error {
	in.body = ctx.BodyReader()
	return nil
}

func restoreOperation() huma.Operation {
	o := op(http.MethodPost, "/v1/restore", "restore", "Restore a snapshot")
	o.MaxBodyBytes, o.BodyReadTimeout = -1, -1
	o.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{"application/octet-stream": {
		Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"},
	}}}
	return o
}
