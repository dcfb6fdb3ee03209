package artifacts

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/sdk"
)

const (
	outsidePath  = "/rpc/v1/find-data"
	outsideLimit = 20 * time.Second
)

// FindData implements deploy.DataFinder.
func (x *Exchange) FindData(ctx context.Context, node string, q volumedir.Query) (found volumedir.Outside, err error) {
	ctx, cancel := context.WithTimeout(ctx, outsideLimit)
	defer cancel()
	if node != x.Node {
		err = x.ask(ctx, node, outsidePath, q, &found)
		return found, err
	}

	driver, err := x.Host.Compute(q.Driver, q.Target)
	if err != nil {
		return found, err
	}
	return x.Volumes.Examine(ctx, x.State.View(), x.Node, driver, q)
}

// findDataFor answers FindData of another member.
func (x *Exchange) findDataFor(w http.ResponseWriter, r *http.Request) {
	var asked volumedir.Query
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAnswer)).Decode(&asked); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	found, err := x.FindData(r.Context(), x.Node, asked)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(found) // the other member notices a broken answer
}

// FindVolume implements sdk.VolumeFinder, which the embedded interface hides.
func (f *fetcher) FindVolume(ctx context.Context, query sdk.VolumeQuery) (sdk.FoundVolume, error) {
	finder, ok := f.Compute.(sdk.VolumeFinder)
	if !ok {
		return sdk.FoundVolume{}, sdk.Unsupported("driver %s cannot look for volumes", f.driver)
	}
	return finder.FindVolume(ctx, query)
}
