package client

import (
	"context"
	"net/url"
	"strings"

	"github.com/instarhq/instar/core"
)

// Ensemble reads an ensemble with its members.
func (c *Client) Ensemble(ctx context.Context, name string) (core.EnsembleView, error) {
	return get[core.EnsembleView](ctx, c, "/v1/ensembles/"+url.PathEscape(name), nil)
}

// IsEnsemble reports whether a request has failed because it named an ensemble, and needs one service.
func IsEnsemble(err error) bool {
	refusal, is := core.AsError(err)
	return is && strings.HasPrefix(refusal.Object, core.ObjectEnsemble+"/")
}
