package main

import (
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// healthPath is the path of the health checks.
const healthPath = "/healthz"

// Shop is the web application.
type Shop struct {
	config   Config
	identity Identity
	log      *slog.Logger
	started  time.Time

	leaving     chan struct{}  // closed when the shop begins to stop
	gone        chan struct{}  // closed when the shop stops listening
	sessions    sync.WaitGroup // open WebSockets
	open        atomic.Int64   // number of open WebSockets
	orders      atomic.Int64   // accepted orders
	working     sync.Mutex     // see Config.Work
	lastRequest atomic.Int64   // start of the last request from a customer, in Unix nanoseconds
}

// NewShop returns a new shop.
func NewShop(config Config, identity Identity, log *slog.Logger) *Shop {
	return &Shop{
		config: config, identity: identity, log: log, started: time.Now(),
		leaving: make(chan struct{}), gone: make(chan struct{}),
	}
}

// Handler returns the handler for all paths.
func (s *Shop) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.works(s.home))
	mux.HandleFunc("GET /products/{id}", s.works(s.product))
	mux.HandleFunc("GET /api/products",
		s.works(func(w http.ResponseWriter, _ *http.Request) { s.json(w, http.StatusOK, catalog) }))
	mux.HandleFunc("GET /api/identity", func(w http.ResponseWriter, _ *http.Request) {
		s.json(w, http.StatusOK, s.identity)
	})
	mux.HandleFunc("POST /orders", s.works(s.order))
	mux.HandleFunc("GET /ws", s.echo)
	mux.HandleFunc("GET "+healthPath, s.healthz)
	mux.HandleFunc("GET "+metricsPath, s.metrics)
	return s.signed(mux)
}

// works adds the configured faults and the working time to each request.
func (s *Shop) works(next http.HandlerFunc) http.HandlerFunc {
	if s.config.Fault.slows() {
		next = s.fails(next)
	}
	work := time.Duration(s.config.Work)
	if work == 0 {
		return next
	}
	return func(w http.ResponseWriter, r *http.Request) {
		s.working.Lock()
		select {
		case <-time.After(work):
		case <-r.Context().Done(): // the client has disconnected
		}
		s.working.Unlock()
		next(w, r)
	}
}

// fails answers as a bad version does: with errors, late, or with much work.
func (s *Shop) fails(next http.HandlerFunc) http.HandlerFunc {
	fault := s.config.Fault
	return func(w http.ResponseWriter, r *http.Request) {
		//nolint:revive // it only uses the processor
		for end := time.Now().Add(time.Duration(fault.Burn)); time.Now().Before(end); {
		}
		select {
		case <-time.After(time.Duration(fault.Later)):
		case <-r.Context().Done():
		}
		if rand.Float64() < fault.Errors { //nolint:gosec // not for security
			http.Error(w, "out of order, as configured", http.StatusInternalServerError)
			return
		}
		next(w, r)
	}
}

// signed adds the identity of the shop to every response. While the shop stops, it also asks clients to close their
// connections.
func (s *Shop) signed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != healthPath && r.URL.Path != metricsPath {
			s.lastRequest.Store(time.Now().UnixNano())
		}
		w.Header().Set("Shop-Version", s.identity.Version)
		w.Header().Set("Shop-Revision", s.identity.Revision)
		w.Header().Set("Shop-Instance", s.identity.Instance)
		if s.isLeaving() && r.Header.Get("Upgrade") == "" {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// healthz answers whether the shop wants traffic.
func (s *Shop) healthz(w http.ResponseWriter, _ *http.Request) {
	after := time.Duration(s.config.Fault.UnhealthyAfter)
	switch {
	case s.config.Fault.NeverHealthy:
		http.Error(w, "never healthy, as configured", http.StatusServiceUnavailable)
	case after > 0 && time.Since(s.started) >= after:
		http.Error(w, "unhealthy after "+after.String()+", as configured", http.StatusServiceUnavailable)
	case s.isLeaving():
		http.Error(w, "going away", http.StatusServiceUnavailable)
	default:
		s.json(w, http.StatusOK, s.identity)
	}
}

func (s *Shop) json(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(v); err != nil {
		s.log.Warn("answer not delivered", "error", err)
	}
}

func (s *Shop) isLeaving() bool {
	select {
	case <-s.leaving:
		return true
	default:
		return false
	}
}
