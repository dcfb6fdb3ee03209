package server_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core/server/route"
)

// A new stream, or a new command without a record, must declare HandsOut, or get a reason here.
func TestDataLeavesOnlyWithARecord(t *testing.T) {
	t.Parallel()
	var exempt []string
	for _, ids := range map[string]string{
		"its start is a record": "session-output session-input exec-output exec-input hold-forward connect-forward " +
			"pipes-output pipes-input",
		"it shows a program's logs": "instance-logs search-logs task-logs",
		"it shows what lists show":  "watch events",
		"it takes data in": "find-missing-pieces upload-piece adopt-secret-keys add-document source-webhook " +
			"repair-store",
		"it answers with a result": "plan-source plan-policies replay-policies simulate-scaling prune-snapshots " +
			"verify-snapshot",
	} {
		exempt = append(exempt, strings.Fields(ids)...)
	}

	for _, r := range declared {
		isUnrecordedStream := r.IsStream() && r.Verb == ""
		needsReason := isUnrecordedStream || r.Verb == route.NoRecord
		if needsReason && r.HandsOut == "" && !slices.Contains(exempt, r.ID) {
			t.Errorf("%s (%s) may hand out data without a record", r.ID, r.Summary)
		}
	}
}

func TestUndeclaredDownloadSendsNothing(t *testing.T) {
	t.Parallel()
	handler := newHandler(t, configOf(route.Raw(route.Operation{
		ID: "dump", Path: "GET /v1/dump", Summary: "Dump", Roles: route.Public, Scope: route.NoService,
	}, func(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
		return route.Download(ctx, "a dump", "text/plain", func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, "customers")
			return err
		})
	})))

	answer := httptest.NewRecorder()
	handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/v1/dump", nil))
	if answer.Code != http.StatusInternalServerError || strings.Contains(answer.Body.String(), "customers") {
		t.Errorf("%d %s", answer.Code, answer.Body)
	}
}
