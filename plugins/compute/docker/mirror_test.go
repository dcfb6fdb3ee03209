package docker_test

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// The classic store has no original manifest, so the driver must fetch the image again to save it.
func TestImageOfAMirrorIsSaved(t *testing.T) {
	soak.Only(t)
	needEngine(t)

	// The driver takes the engine's proxy, so neither can reach Docker Hub.
	offline := []string{"env", "HTTPS_PROXY=http://" + need.ClosedPort(t), "HTTP_PROXY=", "http_proxy=", "NO_PROXY=none"}
	e, err := dockertest.StartThrough(context.Background(), offline)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Stop() })

	other, registry := newRig(t, quiet, ""), startRegistry(t, engine, false)
	_, err = registry.Push(t.Context(), engine, variant(t, engine, "instar/mirrored:1", "mirrored"), "library/mirrored:1")
	other.succeed(err)
	listener, err := net.Listen("tcp", e.Gateway+":0")
	other.succeed(err)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry.Host})
	forward.Transport = &http.Transport{}
	mirror := &http.Server{Handler: forward}
	go func() { _ = mirror.Serve(listener) }()
	t.Cleanup(func() { _ = mirror.Close() })
	other.succeed(e.Terminate())
	other.succeed(e.Run(t.Context(), "--registry-mirror", "http://"+listener.Addr().String()))

	r := newRig(t, e, "")
	pulled := r.pin("mirrored:1")
	other.succeed(other.driver.ImportArtifact(t.Context(), pulled.Digest, bytes.NewReader(r.export(pulled))))
	if tags, err := r.driver.ListVersions(t.Context(), "mirrored:1"); !slices.Equal(tags, []string{"1"}) {
		t.Errorf("the versions are %q: %v", tags, err)
	}
}
