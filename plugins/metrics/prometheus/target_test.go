package prometheus

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

func pemOf(s *httptest.Server) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
}

func TestTargetsThatCannotWork(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for attribute, targets := range map[string][]map[string]any{
		"url": {
			{},
			{"url": "prometheus:9090"},
			{"url": "ftp://prometheus"},
			{"url": "http://ops:s3cret@prometheus"},
			{"url": "http://prometheus/api/v1/"},
			{"url": "http://prometheus/?a=b"},
		},
		"username": {
			{"url": "http://prometheus", "username": "ops"}, {"url": "http://prometheus", "password_file": file},
		},
		"token_file": {
			{"url": "http://prometheus", "username": "ops", "password_file": file, "token_file": file},
			{"url": "http://prometheus", "token_file": "/missing"},
		},
		"password_file": {{"url": "http://prometheus", "username": "ops", "password_file": "/missing"}},
		"ca_file":       {{"url": "http://prometheus", "ca_file": file}, {"url": "https://prometheus", "ca_file": file}},
		"headers":       {{"url": "http://prometheus", "headers": map[string]string{"authorization": "Bearer s3cret"}}},
	} {
		for _, target := range targets {
			err := New().Configure(t.Context(), configuration(t, target))
			var typed *sdk.Error
			if !errors.As(err, &typed) || typed.Code != sdk.CodeInvalidConfig || typed.Attribute != attribute ||
				strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%v: %v, want an error at %s", target, err, attribute)
			}
		}
	}
}

// A server that is not Prometheus, or has a failure, causes an error and never an answer without data.
func TestOddAnswers(t *testing.T) {
	t.Parallel()
	const head = `{"status":"success","data":{"resultType":"matrix","result":[`
	for name, c := range map[string]struct {
		status int
		body   string
		code   sdk.Code
		result sdk.ResultStatus
	}{
		"a login page":    {200, "<html>log in</html>", sdk.CodeUnavailable, ""},
		"a redirect":      {302, "", sdk.CodeUnavailable, ""},
		"a proxy's error": {502, "<html>bad gateway</html>", sdk.CodeUnavailable, ""},
		"starting":        {503, "Service Unavailable", sdk.CodeUnavailable, ""},
		"a timeout": {
			503, `{"status":"error","errorType":"timeout","error":"query timed out"}`, sdk.CodeUnavailable, "",
		},
		"too many samples": {
			422, `{"status":"error","errorType":"execution","error":"query processing would load too many samples"}`,
			sdk.CodeInvalidConfig, "",
		},
		"an empty answer": {200, "", sdk.CodeUnavailable, ""},
		"half an answer":  {200, head + `{"metric":{},"values":[[`, sdk.CodeUnavailable, ""},
		"a part of the data": {
			200, head + `{"metric":{},"values":[[1700000000,"1"]]}]},"warnings":["a store is down"]}`, "", sdk.ResultPartial,
		},
		"infinity":     {200, head + `{"metric":{},"values":[[1700000000,"+Inf"]]}]}}`, "", sdk.ResultNoData},
		"not a number": {200, head + `{"metric":{},"values":[[1700000000,"NaN"]]}]}}`, "", sdk.ResultOK},
		"nothing":      {200, head + `]}}`, "", sdk.ResultNoData},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.status == http.StatusFound {
				w.Header().Set("Location", "/login")
			}
			w.WriteHeader(c.status)
			_, _ = w.Write([]byte(c.body))
		}))
		t.Cleanup(server.Close)
		d := configured(t, configuration(t, map[string]any{"url": server.URL}))
		r, err := d.Query(t.Context(), sdk.Query{Text: "up", At: time.Unix(1700000000, 0), Window: time.Minute})
		if sdk.CodeOf(err) != c.code || r.Status != c.result {
			t.Errorf("%s: %q, %v; want %q, %q", name, r.Status, err, c.result, c.code)
		}
	}
}
