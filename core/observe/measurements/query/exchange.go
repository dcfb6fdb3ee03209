package query

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"net/http"

	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/sdk"
)

const (
	path = "/metrics/query"
	// maxQuestion and maxAnswer limit the size of a query and an answer between nodes, in bytes.
	maxQuestion = 1 << 20
	maxAnswer   = 128 << 20
)

// question is a query to another node.
type question struct {
	Driver, Target string
	Query          sdk.Query
}

// answer is the answer of the other node's target.
type answer struct {
	Result    sdk.Result
	Code      sdk.Code // of an error
	Message   string
	Attribute string
}

// askOne sends the query to one target, on any node.
func (a *Asker) askOne(ctx context.Context, p place, q sdk.Query) (sdk.Result, error) {
	if p.node == a.cfg.Node || a.cfg.Mesh == nil {
		client, err := a.cfg.Drivers.Metrics(p.driver, p.target)
		if err != nil {
			return sdk.Result{}, err
		}
		return client.Query(ctx, q)
	}
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(question{p.driver, p.target, q}); err != nil {
		return sdk.Result{}, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, mesh.URL(p.node, path), &body)
	if err != nil {
		return sdk.Result{}, err
	}
	resp, err := a.cfg.Mesh.Client().Do(req)
	if err != nil {
		return sdk.Result{}, sdk.Unavailable(0, "ask %s: %w", p.node, err)
	}
	defer func() { _ = resp.Body.Close() }() // the body was read completely, or is not needed
	if resp.StatusCode != http.StatusOK {
		return sdk.Result{}, sdk.Unavailable(0, "%s answers %s", p.node, resp.Status)
	}
	var got answer
	if err := gob.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&got); err != nil {
		return sdk.Result{}, sdk.Unavailable(0, "the answer of %s: %w", p.node, err)
	}
	if got.Code != "" {
		return sdk.Result{}, &sdk.Error{Code: got.Code, Message: got.Message, Attribute: got.Attribute}
	}
	return got.Result, nil
}

// serve answers the query of another node.
func (a *Asker) serve(w http.ResponseWriter, r *http.Request) {
	var q question
	if err := gob.NewDecoder(io.LimitReader(r.Body, maxQuestion)).Decode(&q); err != nil {
		http.Error(w, "not a question", http.StatusBadRequest)
		return
	}
	result, err := a.askOne(r.Context(), place{a.cfg.Node, q.Driver, q.Target}, q.Query)
	got := answer{Result: result}
	if err != nil {
		got = answer{Code: sdk.CodeOf(err), Message: err.Error()}
		if typed := (*sdk.Error)(nil); errors.As(err, &typed) {
			got.Message, got.Attribute = typed.Message, typed.Attribute
		}
	}
	if err := gob.NewEncoder(w).Encode(got); err != nil {
		a.cfg.Logger.Debug("the node that sent a metrics query has disconnected", "error", err)
	}
}
