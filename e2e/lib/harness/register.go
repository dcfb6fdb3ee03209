package harness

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

// Birth is the message that an instance sends when it starts; see announce.
type Birth struct {
	Instance, Revision string
	Pid                int
	Start              uint64
}

// Register counts the processes that were really started, independently of instard and its drivers.
type Register struct {
	URL     string      // the URL or file to which announce writes
	Refuses atomic.Bool // new instances exit before they start their program; only with a URL
	mu      sync.Mutex
	Births  []Birth
}

// NewFileRegister is for instances on hosts that cannot connect to the test.
func NewFileRegister(t *testing.T, path string) *Register {
	FailOn(t, os.WriteFile(path, nil, 0o600))
	if err := os.Chmod(path, 0o666); err != nil { //nolint:gosec // instances run as other users
		t.Fatal(err)
	}
	return &Register{URL: path}
}

// Read reads the messages of instances. The caller holds r.mu.
func (r *Register) Read() {
	data, err := os.ReadFile(r.URL)
	if err != nil {
		return // url is the address of a server
	}
	r.Births = nil
	for line := range bytes.Lines(data) {
		var b Birth
		if json.Unmarshal(line, &b) == nil {
			r.Births = append(r.Births, b)
		}
	}
}

// NewRegister receives the reports of instances over HTTP.
func NewRegister(t *testing.T) *Register {
	r := &Register{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if r.Refuses.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var b Birth
		if err := json.NewDecoder(req.Body).Decode(&b); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.mu.Lock()
		r.Births = append(r.Births, b)
		r.mu.Unlock()
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(server.Close)
	r.URL = server.URL
	return r
}

// Counts returns how often each instance was started.
func (r *Register) Counts() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Read()
	counts := map[string]int{}
	for _, b := range r.Births {
		counts[b.Instance]++
	}
	return counts
}

// Revision returns the revision of an instance, or an empty string if it was never started.
func (r *Register) Revision(instance string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Read()
	for _, b := range r.Births {
		if b.Instance == instance {
			return b.Revision
		}
	}
	return ""
}

// Alive returns the instances with a running process, and its id.
func (r *Register) Alive() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Read()
	found := map[string]int{}
	for _, b := range r.Births {
		if stat, err := procfs.ReadStat(b.Pid); err == nil && stat.Start == b.Start && stat.State != 'Z' {
			// a zombie has ended
			found[b.Instance] = b.Pid
		}
	}
	return found
}
