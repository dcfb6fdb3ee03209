package docker_test

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk"
)

// TestSlowDiff has an engine that, like dockerd, answers no call for a container while it compares its files.
func TestSlowDiff(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	needEngine(t)
	var locked atomic.Pointer[string]
	ended := make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	defer end()
	r := newRig(t, standIn(t, engine, func(next http.Handler) http.Handler {
		next = speaking(41, 41, 41)(next)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if container, isDiff := strings.CutSuffix(req.URL.Path, "/changes"); isDiff {
				locked.Store(&container)
			}
			if container := locked.Load(); container != nil && strings.HasPrefix(req.URL.Path, *container) {
				<-ended
			}
			next.ServeHTTP(w, req)
		})
	}, func(string, object) {}), "")

	large := r.create(r.spec(waits))
	r.healthOf(large.ID, patience, "sh", "-c", "echo well")
	r.shut()
	r.open() // reads the events again
	w := r.watch()
	r.healthOf(large.ID, patience, "true")
	startAnother := func() {
		other := r.create(r.spec(waits))
		w.saw(t, "another instance", func(i sdk.Instance) bool { return i.ID == other.ID })
	}
	startAnother()
	if r.inspect(large.ID); locked.Load() != nil {
		t.Fatal("a health command has made the engine compare the files")
	}

	r.exec(large.ID, "rm", "/bin/busybox")
	startAnother()
	listed, err := r.driver.List(t.Context(), r.req.Cluster)
	if err != nil || len(listed) != 3 {
		t.Fatalf("List during the comparison: %v, %v", listed, err)
	}
	for _, i := range listed {
		if (i.Drift.Unknown != "") != (i.ID == large.ID) {
			t.Errorf("%s has the drift %+v", i.ID, i.Drift)
		}
	}

	end()
	w.saw(t, "the change", func(i sdk.Instance) bool { return i.ID == large.ID && len(i.Drift.Changes) == 1 })
}
