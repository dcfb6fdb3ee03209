package output

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	// keepFor is how long the output of a destroyed instance stays, and keepMost for how many instances of a service.
	keepFor  = 24 * time.Hour
	keepMost = 10
	// busyFor: an archive that has got keepMost instances of a service within this time wants no further healthy ones.
	busyFor = time.Minute

	endedPath = "/instances/ended"
	// askFor is how long another node may take to answer, and askAtOnce how many are asked at the same time.
	askFor    = 5 * time.Second
	askAtOnce = 16
)

// Archive has the last lines of the instances that this node has destroyed, in DIR/SERVICE/INSTANCE.json.
type Archive struct{ Dir string }

// kept is a file of an archive.
type kept struct {
	path string
	at   time.Time
}

// list returns the files of a service, the newest first.
func (a Archive) list(service string) []kept {
	dir := filepath.Join(a.Dir, service)
	entries, _ := os.ReadDir(dir) // a missing directory is empty
	var files []kept
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && strings.HasSuffix(entry.Name(), ".json") {
			files = append(files, kept{filepath.Join(dir, entry.Name()), info.ModTime()})
		}
	}
	slices.SortFunc(files, func(a, b kept) int { return b.at.Compare(a.at) })
	return files
}

// IsBusy reports whether many instances of a service have just ended. Their output would only replace each other's.
func (a Archive) IsBusy(service string) bool {
	files := a.list(service)
	return len(files) >= keepMost && time.Since(files[keepMost-1].at) < busyFor
}

// Keep stores the output of an instance, and removes the oldest of its service.
func (a Archive) Keep(output core.EndedOutput) error {
	dir := filepath.Join(a.Dir, output.Service)
	data, err := json.Marshal(output)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		// Not synced, because the next instance of a service may wait for this. read skips a damaged file.
		err = os.WriteFile(filepath.Join(dir, output.Instance+".json"), data, 0o600)
	}
	return cmp.Or(err, a.pruneService(output.Service))
}

// Prune removes output that is older than a day.
func (a Archive) Prune() error {
	services, _ := os.ReadDir(a.Dir) // a missing directory is empty
	var errs []error
	for _, service := range services {
		errs = append(errs, a.pruneService(service.Name()))
		_ = os.Remove(filepath.Join(a.Dir, service.Name())) // fails unless it is empty
	}
	return errors.Join(errs...)
}

func (a Archive) pruneService(service string) error {
	for n, file := range a.list(service) {
		if n < keepMost && time.Since(file.at) < keepFor {
			continue
		}
		if err := os.Remove(file.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// read returns the output of a service's instances, or only that of one.
func (a Archive) read(service, instance string) (all []core.EndedOutput) {
	if core.CheckName("service", service) != nil {
		return nil
	}
	for _, file := range a.list(service) {
		var output core.EndedOutput
		if time.Since(file.at) < keepFor && durable.ReadJSON(file.path, &output) == nil &&
			(instance == "" || instance == output.Instance) {
			all = append(all, output)
		}
	}
	return all
}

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
		result.Instances = all[max(len(all)-keepMost, 0):]
	}
	add(s.Node, s.Archive.read(service, instance), nil)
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
	_ = json.NewEncoder(w).Encode(s.Archive.read(query.Get("service"), query.Get("instance")))
}
