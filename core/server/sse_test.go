package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/danielgtaylor/huma/v2/sse"

	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/server/statusapi"
)

func TestHeadersOfAStreamComeWithItsFirstEvent(t *testing.T) {
	t.Parallel()
	mux, response := http.NewServeMux(), httptest.NewRecorder()
	api := humago.New(mux, huma.DefaultConfig("test", "1"))
	operation := route.Operation{Path: "GET /events"}
	types := map[string]any{"heartbeat": statusapi.Heartbeat{}}
	events := route.Events(operation, types, func(_ context.Context, _ *struct{}, send sse.Sender) {
		if response.Flushed {
			t.Error("the client has the headers before the handler has chosen its position")
		}
		if err := send(sse.Message{IDString: "7", Data: statusapi.Heartbeat{Seq: 7}}); err != nil || !response.Flushed {
			t.Errorf("the first event was not sent at once: %v", err)
		}
	})
	events.Register(api)
	mux.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/events", http.NoBody))
	if !strings.HasPrefix(response.Body.String(), "id: 7\n") {
		t.Errorf("the stream has %q", response.Body)
	}
}
