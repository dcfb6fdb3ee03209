package docker_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
)

// registryAnswers are answers of registries to a request for a manifest, with the expected error codes. Image names
// contain words and numbers that also appear in errors.
var registryAnswers = []struct {
	image  string
	status int
	body   string
	want   sdk.Code
}{
	{"denied/forbidden-planet:404", http.StatusServiceUnavailable, "", sdk.CodeUnavailable},
	{
		"unauthorized/404:denied", http.StatusServiceUnavailable,
		`{"errors": [{"code": "UNAVAILABLE", "message": "service unavailable"}]}`, sdk.CodeUnavailable,
	},
	{"not-found/denied:forbidden", http.StatusBadGateway, "<html>404 hosts are down</html>", sdk.CodeUnavailable},
	{
		"denied/web:404", http.StatusTooManyRequests,
		`{"errors": [{"code": "TOOMANYREQUESTS", "message": "You have reached your pull rate limit"}]}`, sdk.CodeUnavailable,
	},
	{
		"team/502:502", http.StatusNotFound,
		`{"errors": [{"code": "MANIFEST_UNKNOWN", "message": "manifest unknown"}]}`, sdk.CodeNotFound,
	},
	{
		"team/500:500", http.StatusNotFound,
		`{"errors": [{"code": "NAME_UNKNOWN", "message": "repository name not known to registry"}]}`, sdk.CodeNotFound,
	},
	{"team/503:1", http.StatusNotFound, "", sdk.CodeNotFound},
	{
		"denied:2", http.StatusForbidden,
		`{"errors": [{"code": "DENIED", "message": "requested access to the resource is denied"}]}`, sdk.CodeNotFound,
	},
	{
		"unauthorized:3", http.StatusUnauthorized,
		`{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required"}]}`, sdk.CodeNotFound,
	},
	{"team/504:4", http.StatusForbidden, "", sdk.CodeNotFound},
}

// answering starts a registry without images that gives the answers of registryAnswers, and returns its host.
func answering(t *testing.T, e *dockertest.Engine) string {
	t.Helper()
	listener, err := net.Listen("tcp", e.Gateway+":0")
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, a := range registryAnswers {
			name, _, _ := strings.Cut(a.image, ":")
			if strings.HasPrefix(r.URL.Path, "/v2/"+name+"/") { // containerd also looks for a manifest among the blobs
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(a.status)
				_, _ = w.Write([]byte(a.body))
				return
			}
		}
	}))
	_ = server.Listener.Close() // the one on the loopback address
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().String()
}

// TestRegistryAnswers checks the errors that engines return for answers of a registry. The driver must not mistake a
// part of an image's name for an error.
func TestRegistryAnswers(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r, host := newRig(t, engine, ""), answering(t, engine)
	digest := "sha256:" + strings.Repeat("404", 21) + "4"
	for _, a := range registryAnswers {
		image := sdk.Artifact{Source: host + "/" + a.image, Digest: digest}
		_, resolved := r.driver.Resolve(t.Context(), image)
		fetched := r.driver.Fetch(t.Context(), image, nil)
		for what, err := range map[string]error{"Resolve": resolved, "Fetch": fetched} {
			if a.status == http.StatusTooManyRequests && !strings.Contains(fmt.Sprint(err), "registry_config") {
				t.Errorf("%s does not say what lifts the limit: %v", what, err)
			}
			if sdk.CodeOf(err) != a.want {
				t.Errorf("%s of %s, to which the registry says %d: code %q, want %q: %v",
					what, a.image, a.status, sdk.CodeOf(err), a.want, err)
			}
		}
	}
}

// TestNamesAreNotBlamed uses a service and an image whose names are words of the engine's error messages.
func TestNamesAreNotBlamed(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]sdk.Code{
		"create container instar-tmpfs-1234: failed to start shim":                   sdk.CodeInternal,
		"create container instar-web-1234: no such image: capability:tmpfs":          sdk.CodeInternal,
		`create container instar-web-1234: invalid tmpfs option ["no-such-option"]`:  sdk.CodeInvalidConfig,
		`create container instar-web-1234: invalid CapDrop: unknown capability: "X"`: sdk.CodeInvalidConfig,
	} {
		wantCode(t, docker.ExplainCreate(&sdk.Error{Code: sdk.CodeInternal, Message: message}), want)
	}
}
