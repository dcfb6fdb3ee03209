package output

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

const (
	searchPath = "/instances/search"
	// entryTimeout is how long another node may search for its next line.
	entryTimeout = 2 * time.Minute
)

var errNoAnswer = errors.New("it does not answer")

// Search implements deployapi.Output. Each node searches its own files, and this one merges their results.
func (s *Source) Search(ctx context.Context, search core.LogSearch, entry func(core.LogEntry) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var parts []archive.Part
	for _, service := range state.ServicesNamed(s.State.View(), search.Service) {
		search.Service = service
		parts = append(parts, archive.Part{Entries: s.Archive.Search(ctx, search)})
		for node := range state.Nodes.All(s.State.View()) {
			if node != s.Node && s.Mesh != nil {
				parts = append(parts, archive.Part{Entries: s.startSearch(ctx, node, search)})
			}
		}
	}

	for next := range archive.Tail(archive.Merge(parts), search.Tail) {
		if err := entry(next); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return entry(core.LogEntry{End: true})
}

// startSearch asks another node now, so that all nodes search at the same time. The request ends with ctx.
func (s *Source) startSearch(ctx context.Context, node string, search core.LogSearch) iter.Seq[core.LogEntry] {
	entries := make(chan core.LogEntry, 16)
	send := func(entry core.LogEntry) {
		select {
		case entries <- entry:
		case <-ctx.Done():
		}
	}
	go func() {
		defer close(entries)
		if err := s.askSearch(ctx, node, search, send); err != nil {
			send(core.LogEntry{Node: node, Missing: err.Error()})
		}
	}()
	return func(yield func(core.LogEntry) bool) {
		for entry := range entries {
			if !yield(entry) {
				return
			}
		}
	}
}

func (s *Source) askSearch(ctx context.Context, node string, search core.LogSearch, send func(core.LogEntry)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(askFor, func() { cancel(errNoAnswer) })
	defer limit.Stop()
	body, err := json.Marshal(search)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, mesh.URL(node, searchPath), bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return fmt.Errorf("it is unreachable: %w", errors.Unwrap(err)) // without the URL
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("it is starting, or runs an older version (%s)", resp.Status)
	}
	for decoder := json.NewDecoder(resp.Body); ; {
		var entry core.LogEntry
		limit.Reset(entryTimeout)
		if err := decoder.Decode(&entry); err != nil {
			return fmt.Errorf("its answer was interrupted: %w", err)
		}
		if entry.End {
			return nil
		}
		limit.Stop() // the client may read slowly
		entry.Node = node
		send(entry)
	}
}

func (s *Source) sendSearch(w http.ResponseWriter, r *http.Request) {
	var search core.LogSearch
	if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&search); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	// Writing fails only if the other member has disconnected.
	_ = http.NewResponseController(w).Flush()
	encoder := json.NewEncoder(w)
	for entry := range s.Archive.Search(r.Context(), search) {
		if encoder.Encode(entry) != nil {
			return
		}
	}
	if r.Context().Err() == nil {
		_ = encoder.Encode(core.LogEntry{End: true})
	}
}
