package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

func piecesPath(service string) string { return "/v1/services/" + url.PathEscape(service) + "/pieces" }

// MissingPieces returns those pieces of an upload for a service that the leader lacks. See core.Upload.
func (c *Client) MissingPieces(ctx context.Context, service string, pieces []core.Digest) ([]core.Digest, error) {
	var out core.Pieces
	err := c.do(ctx, call{method: http.MethodPost, path: piecesPath(service), body: core.Pieces{Digests: pieces}}, &out)
	return out.Digests, err
}

// UploadPiece sends a piece of an upload for a service. It must be smaller than core.MaxPieceBytes.
func (c *Client) UploadPiece(ctx context.Context, service string, digest core.Digest, data []byte) error {
	resp, err := c.send(ctx, call{
		method: http.MethodPut, path: piecesPath(service) + "/" + url.PathEscape(string(digest)), data: data,
	})
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
