// Member is a member of the ensemble db, for tests. It appends what happens to it to the file journal in its directory.
//
//	member serve ADDRESS DIRECTORY
//	member ask URL
//
// It is ready a second after its start, while it reaches another member, unless VERSION is never-ready or its directory
// has the file lagging. db-1 is the first primary, and a primary that gets its signal promotes another member.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

type member struct {
	name, dir      string
	peers          []string
	journal        *os.File
	ready, primary atomic.Bool
}

func main() {
	if os.Args[1] == "ask" {
		if !ask(os.Args[2]) {
			log.Fatal("it says no")
		}
		return
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	m := &member{name: os.Getenv("INSTAR_SERVICE"), dir: os.Args[3]}
	m.peers = slices.DeleteFunc([]string{"db-1", "db-2", "db-3"}, func(name string) bool { return name == m.name })
	m.primary.Store(m.name == "db-1" && !m.has("journal"))

	var err error
	m.journal, err = os.OpenFile(filepath.Join(m.dir, "journal"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	m.note("start")
	if os.Getenv("VERSION") == "crashes" {
		log.Fatal("this version crashes")
	}

	go func() { log.Fatal(http.ListenAndServe(os.Args[2], m)) }()
	m.follow(ctx)
	m.handOver()
}

func (m *member) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	yes := true
	switch r.URL.Path {
	case "/ready":
		yes = m.ready.Load()
	case "/primary":
		yes = m.primary.Load()
	case "/promote":
		m.primary.Store(true)
	case "/call":
		yes = ask("http://" + r.URL.RawQuery + ":7000/")
	}
	if !yes {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// follow keeps ready up to date until ctx ends.
func (m *member) follow(ctx context.Context) {
	for pause := time.Second; ; pause = 300 * time.Millisecond {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}

		isReady := os.Getenv("VERSION") != "never-ready" && !m.has("lagging") && m.askPeer("/")
		if isReady != m.ready.Load() {
			m.note(map[bool]string{true: "ready", false: "unready"}[isReady])
			m.ready.Store(isReady)
		}
	}
}

// handOver notes whether another member can still call this one, some time after its signal.
func (m *member) handOver() {
	m.note("stop")
	<-time.After(500 * time.Millisecond)
	if m.askPeer("/call?" + m.name) {
		m.note("called")
	}
	if m.primary.Swap(false) && m.askPeer("/promote") {
		m.note("handover")
	}
}

func (m *member) askPeer(path string) bool {
	return slices.ContainsFunc(m.peers, func(peer string) bool { return ask("http://" + peer + ":7000" + path) })
}

func (m *member) has(file string) bool {
	_, err := os.Stat(filepath.Join(m.dir, file))
	return err == nil
}

func (m *member) note(event string) {
	fmt.Fprintln(m.journal, time.Now().UnixNano(), m.name, event, os.Getenv("VERSION"))
}

func ask(url string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return false
	}

	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}
