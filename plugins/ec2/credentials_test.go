package ec2_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/sdk"
)

func TestCredentialsFileChanges(t *testing.T) {
	a := newAccount(t, nil)
	var signature atomic.Pointer[string]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signature.Store(new(r.Header.Get("Authorization")))
		a.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "credentials")
	a.request.Config = attributes{"region": "eu-central-1", "endpoint": server.URL, "env": map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": file,
	}}.with(nil)
	a.restart()
	for _, step := range []struct{ content, want string }{
		{"", "check the target's region and credentials"},
		{"\ufeff[default]\naws_access_key_id = ONE\naws_secret_access_key = s\n", "save it as UTF-8 without one"},
		{"[default]\r\naws_access_key_id=ONE\r\naws_secret_access_key=s", "Credential=ONE/"},
		{"", "Credential=ONE/"},
		{"[default]\naws_access_key_id = TWO\naws_secret_access_key = s\n", "Credential=TWO/"},
	} {
		must(t, os.WriteFile(file, []byte(step.content), 0o600))
		var got string
		_ = a.driver.Probe(t.Context(), func(h sdk.Health) error { // it ends with the error of this function
			got = h.Reason
			if h.Healthy {
				got = *signature.Load()
			}
			return io.EOF
		})
		if !strings.Contains(got, step.want) {
			t.Errorf("with %q: got %q, want %q", step.content, got, step.want)
		}
	}
}
