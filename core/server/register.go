package server

import (
	"net/http"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/instarhq/instar/core/server/route"
)

// onDemand returns a handler that registers routes at its first request. The schemas of all routes would be most of an
// idle daemon's heap. Handlers share no schemas, because huma cannot add any while it serves.
func (s *server) onDemand(routes []route.Route) http.Handler {
	handler := sync.OnceValue(func() http.Handler {
		mux := http.NewServeMux()
		s.register(mux, routes)
		return mux
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) })
}

// register adds routes, and their OpenAPI document, to a mux.
func (s *server) register(mux *http.ServeMux, routes []route.Route) huma.API {
	config := humaConfig()
	config.RejectUnknownQueryParameters = s.setupOf == ""

	api := humago.New(mux, config)
	api.UseMiddleware(s.enforceScope) // it applies only to operations that are registered later
	for i := range routes {
		routes[i].Register(api)
	}
	return api
}

// serveDocument serves the OpenAPI document of all routes, in each of huma's formats.
func (s *server) serveDocument() {
	all := s.onDemand(s.Routes)
	for _, format := range []string{".json", ".yaml", "-3.0.json", "-3.0.yaml"} {
		s.mux.Handle("GET /openapi"+format, all)
	}
}
