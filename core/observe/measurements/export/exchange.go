package export

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/sdk"
)

const (
	samplesPath = "/measurements/samples"
	brokenPath  = "/measurements/broken"
	// maxSamples is the maximum size of a request in bytes, and sent its maximum number of series.
	maxSamples = 32 << 20
	sent       = 20_000
)

// send sends samples to a node that stores them.
func (e *Exporter) send(ctx context.Context, node string, series []sdk.Series) error {
	ctx, cancel := context.WithTimeout(ctx, every)
	defer cancel()
	if node == e.cfg.Node {
		return e.write(ctx, series)
	}
	for some := range slices.Chunk(series, sent) {
		var body bytes.Buffer
		if err := gob.NewEncoder(&body).Encode(some); err != nil {
			return err
		}
		if _, err := e.ask(ctx, http.MethodPost, node, samplesPath, &body); err != nil {
			return err
		}
	}
	return nil
}

// ask sends a request to another node and reads the answer.
func (e *Exporter) ask(ctx context.Context, method, node, path string, body io.Reader) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, mesh.URL(node, path), body)
	if err != nil {
		return nil, err
	}
	resp, err := e.cfg.Mesh.Client().Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // read
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("node %s answers %s", node, resp.Status)
	}
	return answer, err
}

// receive stores the metrics of another node's instances.
func (e *Exporter) receive(w http.ResponseWriter, r *http.Request) {
	var series []sdk.Series
	if err := gob.NewDecoder(io.LimitReader(r.Body, maxSamples)).Decode(&series); err != nil {
		http.Error(w, "no samples", http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), every)
	defer cancel()
	if err := e.write(ctx, series); err != nil {
		http.Error(w, "not stored", http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (e *Exporter) answerBroken(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(e.ownBroken()) // fails only if the other node has disconnected
}

// brokenTime is the timeout for other nodes' lists of broken pages, because a user waits for it.
const brokenTime = time.Second
