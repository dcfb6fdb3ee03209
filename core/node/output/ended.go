package output

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

const (
	endedPath = "/instances/ended"
	// askFor is how long another node may take to answer, and askAtOnce how many are asked at the same time.
	askFor    = 5 * time.Second
	askAtOnce = 16
)

// Ended implements deployapi.Output. It asks all nodes, because the store has forgotten where the instances ran.
func (s *Source) Ended(ctx context.Context, service, instance string) core.EndedOutputs {
	result := core.EndedOutputs{Instances: []core.EndedOutput{}}
	var mu sync.Mutex
	add := func(node string, found []core.EndedOutput, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			result.Unreachable = append(result.Unreachable, node)
		}
		all := append(result.Instances, found...) //nolint:gocritic // assigned below
		slices.SortFunc(all, func(a, b core.EndedOutput) int { return a.Ended.Compare(b.Ended) })
		result.Instances = all[max(len(all)-archive.MaxEnded, 0):]
	}
	add(s.Node, s.Archive.Ended(ctx, service, instance), nil)
	var group sync.WaitGroup
	slots := make(chan struct{}, askAtOnce)
	for node := range state.Nodes.All(s.State.View()) {
		if node == s.Node || s.Mesh == nil {
			continue
		}
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			found, err := s.askEnded(ctx, node, service, instance)
			add(node, found, err)
		})
	}
	group.Wait()
	slices.Sort(result.Unreachable)
	return result
}

func (s *Source) askEnded(ctx context.Context, node, service, instance string) (found []core.EndedOutput, err error) {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	query := url.Values{"service": {service}, "instance": {instance}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, mesh.URL(node, endedPath+"?"+query.Encode()), nil)
	if err != nil {
		return nil, err
	}
	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusNotFound {
		return nil, nil // an older version, which keeps no output
	}
	err = json.NewDecoder(resp.Body).Decode(&found)
	return found, err
}

func (s *Source) sendEnded(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	// fails only if the other member has disconnected
	_ = json.NewEncoder(w).Encode(s.Archive.Ended(r.Context(), query.Get("service"), query.Get("instance")))
}
