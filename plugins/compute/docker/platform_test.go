package docker_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
)

// TestPlatforms checks that a tag with images for several platforms is pinned to the digest of their index, and that a
// tag without an image for this node is refused.
func TestPlatforms(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	needEngine(t)
	registry := startRegistry(t, engine, false)
	for _, name := range []string{"platform:1", "platform:2"} {
		variant(t, engine, "instar/"+name, name)
		if _, err := registry.Push(t.Context(), engine, "instar/"+name, name); err != nil {
			t.Fatal(err)
		}
	}
	const other = "s390x"
	for name, e := range map[string]*dockertest.Engine{"dockerd": engine, "podman": startPodman(t, registry)} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, e, "")
			source, digest, err := registry.PushIndex(t.Context(), "platform:"+name, map[string]string{
				runtime.GOARCH: "platform:1", other: "platform:2",
			})
			if err != nil {
				t.Fatal(err)
			}
			a, err := r.driver.Resolve(t.Context(), sdk.Artifact{Source: source})
			if err != nil || a.Digest != digest {
				t.Fatalf("Resolve gives %q, %v; want the digest for all platforms, %s", a.Digest, err, digest)
			}
			r.pinned = a
			r.create(r.spec(waits))
			source, digest, err = registry.PushIndex(t.Context(), "platform:"+name, map[string]string{
				runtime.GOARCH: "platform:1", other: "platform:1",
			})
			if err != nil {
				t.Fatal(err)
			}
			a, err = r.driver.Resolve(t.Context(), sdk.Artifact{Source: source})
			if err != nil || a.Digest != digest {
				t.Errorf("Resolve of a moved tag gives %q, %v; want %s", a.Digest, err, digest)
			}
			// The tag has a single image again. Each apply must pin it to the same digest.
			if _, err := registry.Push(t.Context(), engine, "instar/platform:1", "platform:"+name); err != nil {
				t.Fatal(err)
			}
			one, err := r.driver.Resolve(t.Context(), sdk.Artifact{Source: source})
			if again, err2 := r.driver.Resolve(t.Context(), sdk.Artifact{Source: source}); err != nil || err2 != nil ||
				again != one {
				t.Errorf("Resolve gives %q, %v, and then %q, %v", one.Digest, err, again.Digest, err2)
			}
			// The tag moves to images for other platforms only. The driver must not use the old image that the engine
			// still has.
			source, digest, err = registry.PushIndex(t.Context(), "platform:"+name, map[string]string{other: "platform:2"})
			if err != nil {
				t.Fatal(err)
			}
			_, err = r.driver.Resolve(t.Context(), sdk.Artifact{Source: source})
			if err == nil {
				err = r.driver.Fetch(t.Context(), sdk.Artifact{Source: source, Digest: digest}, nil)
			}
			wantCode(t, err, sdk.CodeInvalidConfig)
			if err == nil || !strings.Contains(err.Error(), "no image for the platform of this node") {
				t.Errorf("without an image for this platform: %v", err)
			}
		})
	}
}
