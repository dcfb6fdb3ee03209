package e2e

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
)

// birth is the message that an instance sends when it starts; see announce.
type birth struct {
	Instance, Revision string
	Pid                int
	Start              uint64
}

// register counts the processes that were really started, independently of instard and its drivers.
type register struct {
	url     string      // the URL or file to which announce writes
	refuses atomic.Bool // new instances exit before they start their program; only with a URL
	mu      sync.Mutex
	births  []birth
}

// newFileRegister is for instances on hosts that cannot connect to the test.
func newFileRegister(t *testing.T, path string) *register {
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o666); err != nil { //nolint:gosec // instances run as other users
		t.Fatal(err)
	}
	return &register{url: path}
}

// read reads the messages of instances. The caller holds r.mu.
func (r *register) read() {
	data, err := os.ReadFile(r.url)
	if err != nil {
		return // url is the address of a server
	}
	r.births = nil
	for line := range bytes.Lines(data) {
		var b birth
		if json.Unmarshal(line, &b) == nil {
			r.births = append(r.births, b)
		}
	}
}

func newRegister(t *testing.T) *register {
	r := &register{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if r.refuses.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var b birth
		if err := json.NewDecoder(req.Body).Decode(&b); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.mu.Lock()
		r.births = append(r.births, b)
		r.mu.Unlock()
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

// counts returns how often each instance was started.
func (r *register) counts() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read()
	counts := map[string]int{}
	for _, b := range r.births {
		counts[b.Instance]++
	}
	return counts
}

// revision returns the revision of an instance, or an empty string if it was never started.
func (r *register) revision(instance string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read()
	for _, b := range r.births {
		if b.Instance == instance {
			return b.Revision
		}
	}
	return ""
}

// alive returns the instances with a running process, and its id.
func (r *register) alive() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read()
	found := map[string]int{}
	for _, b := range r.births {
		if stat, err := procfs.ReadStat(b.Pid); err == nil && stat.Start == b.Start && stat.State != 'Z' {
			// a zombie has ended
			found[b.Instance] = b.Pid
		}
	}
	return found
}
