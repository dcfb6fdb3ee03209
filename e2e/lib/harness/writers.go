package harness

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// Writers send lines to a ledger, and remember the acknowledged ones.
type Writers struct {
	URL    string
	Dial   Dialer // nil: that of this machine
	Stop   chan struct{}
	Group  sync.WaitGroup
	mu     sync.Mutex
	acked  []string
	Failed []string
}

// Write sends lines one after the other, on one connection or on a new one for each.
func (w *Writers) Write(name string, keep bool) {
	client := &http.Client{Timeout: Patience, Transport: &http.Transport{DisableKeepAlives: !keep, DialContext: w.Dial}}
	defer client.CloseIdleConnections()
	for n := 0; ; n++ {
		select {
		case <-w.Stop:
			return
		default:
		}
		line, status := fmt.Sprintf("%s-%d", name, n), ""
		res, err := client.Post(w.URL, "text/plain", strings.NewReader(line))
		if err == nil {
			status = res.Status
			err = res.Body.Close()
		}
		w.mu.Lock()
		if err != nil || res.StatusCode != http.StatusOK {
			w.Failed = append(w.Failed, fmt.Sprintf("%s: %s %v", line, status, err))
		} else {
			w.acked = append(w.acked, line)
		}
		w.mu.Unlock()
	}
}

// Count returns the number of acknowledged writes.
func (w *Writers) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// Judge compares the content of the ledger with the acknowledged lines.
func (w *Writers) Judge(t *testing.T) {
	t.Helper()
	data := w.Read(t)
	kept, lost := map[string]bool{}, 0
	for line := range bytes.Lines(data) {
		kept[string(bytes.TrimSpace(line))] = true
	}
	for _, line := range w.acked {
		if !kept[line] {
			lost++
		}
	}
	t.Logf("%d writes, %d lost, %d requests failed", len(w.acked), lost, len(w.Failed))
	if lost > 0 || len(w.Failed) > 0 {
		t.Errorf("%d of %d acknowledged writes are lost; %d requests failed, the first: %s",
			lost, len(w.acked), len(w.Failed), strings.Join(w.Failed[:min(5, len(w.Failed))], "\n"))
	}
}

// Read returns the content of the ledger.
func (w *Writers) Read(t *testing.T) []byte {
	t.Helper()
	res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: w.Dial}}).Get(w.URL)
	FailOn(t, err)
	data, err := io.ReadAll(res.Body)
	FailOn(t, res.Body.Close())
	FailOn(t, err)
	return data
}
