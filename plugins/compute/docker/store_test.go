package docker_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// startNewest starts the newest engine with the containerd store, and loads the image.
func startNewest(t *testing.T, options ...string) *dockertest.Engine {
	t.Helper()
	e, err := loadImage(context.Background(), dockertest.StartNewest, options...)
	dockertest.Need(t, err)
	t.Cleanup(func() {
		if err := e.Stop(); err != nil {
			t.Errorf("the engine leaves something behind: %v", err)
		}
	})
	return e
}

func TestClassicStore(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	checkStore(t, engine)
}

func TestContainerdStore(t *testing.T) {
	soak.Only(t)
	checkStore(t, startNewest(t))
}

// TestPodmanStore leaves out local images with the name of a registry's image, which Podman cannot tell from pulled
// ones.
func TestPodmanStore(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	podman := startPodman(t)
	variant(t, podman, podman.Local(image), "")
	for name, check := range map[string]func(*rig){
		"built again": checkBuiltAgain, "pins of an earlier version": checkEarlierPins,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, podman, "")
			r.pinned = r.pin(podman.Local(image))
			check(r)
		})
	}
}

// checkStore checks what must hold in every image store.
func checkStore(t *testing.T, e *dockertest.Engine) {
	for name, check := range map[string]func(*rig){
		"built again": checkBuiltAgain, "pins of an earlier version": checkEarlierPins, "local image": checkLocalImage,
		"pulled by a user": checkPulledByUser, "tags of users": checkTagsOfUsers, "no GET": checkNoGet,
	} {
		t.Run(name, func(t *testing.T) { check(newRig(t, e, "")) })
	}
}

// has reports whether the engine has an image.
func (r *rig) has(name string) bool {
	_, err := r.e.API.ImageInspect(r.Context(), name)
	return err == nil
}

func (r *rig) removeImage(name string) {
	r.Helper()
	if _, err := r.e.API.ImageRemove(r.Context(), name, client.ImageRemoveOptions{}); err != nil {
		r.Fatal(err)
	}
}

// rebuild gives a name to a new image, and removes the old name first, as a build does in the containerd store.
func (r *rig) rebuild(name, version string) {
	r.Helper()
	r.removeImage(name)
	variant(r.T, r.e, name, version)
}

func (r *rig) prune(keep ...string) {
	r.Helper()
	if _, err := r.driver.Prune(r.Context(), keep); err != nil {
		r.Fatalf("Prune: %v", err)
	}
}

// publish pushes a new image, which the engine does not have afterwards.
func (r *rig) publish(registry *dockertest.Registry, name, version string) string {
	r.Helper()
	variant(r.T, r.e, "instar/"+name, version)
	full, err := registry.Push(r.Context(), r.e, "instar/"+name, name)
	if err != nil {
		r.Fatal(err)
	}
	r.removeImage("instar/" + name)
	return full
}

// pullAsUser is `docker pull`.
func (r *rig) pullAsUser(name string) {
	r.Helper()
	answer, err := r.e.API.ImagePull(r.Context(), name, client.ImagePullOptions{})
	if err == nil {
		err = answer.Wait(r.Context())
	}
	if err != nil {
		r.Fatal(err)
	}
}

// resolve pins a source over gRPC, and returns the digest and the warnings.
func (r *rig) resolve(source string) (digest, warnings string) {
	r.Helper()
	ctx, warned := sdk.WithWarnings(r.Context())
	a, err := sdktest.ServeCompute(r.T, r.driver).Resolve(ctx, sdk.Artifact{Source: source})
	if err != nil {
		r.Fatalf("Resolve %s: %v", source, err)
	}
	return a.Digest, strings.Join(warned(), "\n")
}

func checkBuiltAgain(r *rig) {
	name := r.e.Local("instar/again:1")
	variant(r.T, r.e, name, "1")
	old, _ := r.resolve(name)
	r.rebuild(name, "2")
	r.prune() // between the plan and the apply
	spec := r.spec(waits)
	spec.Artifact = sdk.Artifact{Source: name, Digest: old}
	r.create(spec)
	if err := r.driver.ReadContent(r.Context(), old, io.Discard); err != nil {
		r.Errorf("ReadContent: %v", err)
	}
	if err := r.driver.Destroy(r.Context(), spec.ID, 0); err != nil {
		r.Fatal(err)
	}
	current, _ := r.resolve(name)
	for _, keep := range [][]string{{old}, nil} {
		holds, _ := filepath.Glob(filepath.Join(r.req.StateDir, "holds", "*"))
		for _, file := range holds {
			if err := os.Chtimes(file, time.Time{}, time.Now().AddDate(0, 0, -8)); err != nil {
				r.Fatal(err)
			}
		}
		r.prune(keep...)
		if r.has(old) != (keep != nil) || !r.has(name) {
			r.Errorf("after Prune(%v) the engine has the old image: %t, and the user's: %t", keep, r.has(old), r.has(name))
		}
	}
	if img, err := r.e.API.ImageInspect(r.Context(), current); err != nil || len(img.RepoTags) != 1 {
		r.Errorf("the user's image has the tags %v, %v; want only its own", img.RepoTags, err)
	}
}

func checkEarlierPins(r *rig) {
	warm, running := r.e.Local("instar/warm:1"), r.e.Local("instar/running:1")
	id := variant(r.T, r.e, warm, "1")
	r.prune(id)
	r.rebuild(warm, "2")
	if !r.has(id) {
		r.Error("Prune has not held an image that it must keep")
	}

	id = variant(r.T, r.e, running, "1")
	r.pinned = r.pin(running)
	r.create(r.spec(waits))
	hold := func() string {
		img, _ := r.e.API.ImageInspect(r.Context(), id)
		return strings.Join(slices.DeleteFunc(img.RepoTags, func(tag string) bool { return tag == running }), " ")
	}
	r.shut()
	r.removeImage(hold())
	if err := os.RemoveAll(filepath.Join(r.req.StateDir, "holds")); err != nil {
		r.Fatal(err)
	}
	r.open()
	waittest.Until(r.T, "the new driver holds the image of the instance", func() bool { return hold() != "" })
}

func checkLocalImage(r *rig) {
	registry := startRegistry(r.T, r.e, false)
	name := r.publish(registry, "both:1", "remote")
	remote, _ := r.resolve(name)
	local := variant(r.T, r.e, name, "local")
	if got, warnings := r.resolve(name); got != local || !strings.Contains(warnings, "write "+name+"@"+remote) {
		r.Errorf("with two images of the name, Resolve gives %s and warns %q; want %s and a warning", got, warnings, local)
	}
	if got, warnings := r.resolve(name + "@" + remote); got != remote || warnings != "" {
		r.Errorf("the advice of the warning gives %s and %q, want %s", got, warnings, remote)
	}
	alone := variant(r.T, r.e, registry.Host+"/alone:1", "local")
	if got, warnings := r.resolve(registry.Host + "/alone:1"); got != alone || warnings != "" {
		r.Errorf("with only a local image, Resolve gives %s and warns %q; want %s", got, warnings, alone)
	}
	if err := registry.Stop(); err != nil {
		r.Fatal(err)
	}
	if got := r.pin(name); got.Digest != local {
		r.Errorf("offline, Resolve gives %s, want %s", got.Digest, local)
	}
	none := func(sdk.Evidence) error { return io.ErrUnexpectedEOF }
	if err := r.driver.FindEvidence(r.Context(), r.pin(name), []sdk.EvidenceKind{sdk.EvidenceBill}, none); err != nil {
		r.Errorf("FindEvidence of a local image: %v", err)
	}
}

// checkPulledByUser checks that an old pull does not hide the registry's current image, not even during an outage.
func checkPulledByUser(r *rig) {
	registry := startRegistry(r.T, r.e, false)
	stale := r.publish(registry, "stale:1", "1")
	old, _ := r.resolve(stale)
	r.publish(registry, "stale:1", "2")
	current, _ := r.resolve(stale)
	byDigest := registry.Host + "/stale@" + old
	r.pullAsUser(byDigest)
	if _, err := r.e.API.ImageTag(r.Context(),
		client.ImageTagOptions{Source: byDigest, Target: "instar/stale:kept"}); err != nil {
		r.Fatal(err)
	}
	img, err := r.e.API.ImageInspect(r.Context(), byDigest)
	if err != nil {
		r.Fatal(err)
	}
	if img.ID == old { // the containerd store, where a pull by tag leaves no name with a digest
		r.removeImage(byDigest)
	}
	if _, err := r.e.API.ImageTag(r.Context(), client.ImageTagOptions{Source: img.ID, Target: stale}); err != nil {
		r.Fatal(err)
	}
	if got, warnings := r.resolve(stale); got != current || current == old || warnings != "" {
		r.Errorf("Resolve gives %s and warns %q; want %s", got, warnings, current)
	}
	if err := registry.Stop(); err != nil {
		r.Fatal(err)
	}
	_, err = r.driver.Resolve(r.Context(), sdk.Artifact{Source: stale})
	wantCode(r.T, err, sdk.CodeUnavailable)
}

func checkTagsOfUsers(r *rig) {
	name := r.publish(startRegistry(r.T, r.e, false), "shared:1", "1")
	pinned := r.pin(name)
	r.pullAsUser(name)
	r.prune()
	img, err := r.e.API.ImageInspect(r.Context(), name)
	if err != nil || len(img.RepoDigests) == 0 {
		r.Fatalf("after Prune the user's image has the digests %v, %v", img.RepoDigests, err)
	}
	r.prune(pinned.Digest)
	r.removeImage(name)
	if err := r.driver.ReadContent(r.Context(), pinned.Digest, io.Discard); err != nil {
		r.Errorf("the pinned image is gone with the user's tag: %v", err)
	}
	r.prune()
	if r.has(img.ID) {
		r.Error("Prune has left an image that only the driver had")
	}
}

// checkNoGet checks that pinning sends no request that Docker Hub would count as a pull.
func checkNoGet(r *rig) {
	registry := startRegistry(r.T, r.e, false)
	want, _ := r.resolve(r.publish(registry, "counted:1", "1"))
	var pulls atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry.Host})
	counter := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodGet && strings.Contains(req.URL.Path, "/manifests/") {
			pulls.Add(1)
		}
		proxy.ServeHTTP(w, req)
	}))
	_ = counter.Listener.Close() // the one on the loopback address
	var err error
	counter.Listener, err = net.Listen("tcp", r.e.Gateway+":0")
	if err != nil {
		r.Fatal(err)
	}
	counter.Start()
	defer counter.Close()
	if got, _ := r.resolve(fmt.Sprintf("%s/counted:1", counter.Listener.Addr())); got != want || pulls.Load() > 0 {
		r.Errorf("Resolve gives %s after %d GET requests; want %s after none", got, pulls.Load(), want)
	}
}

// TestSaveWithoutLayers removes the blob of an unpacked layer. The store is in that state after it has pulled an image
// whose layer it had already unpacked from another blob.
func TestSaveWithoutLayers(t *testing.T) {
	soak.Only(t)
	r := newRig(t, startNewest(t), "")
	pinned := r.pin(image)
	var whole bytes.Buffer
	if err := r.driver.ReadContent(t.Context(), pinned.Digest, &whole); err != nil || whole.Len() < 1<<19 {
		t.Fatalf("ReadContent writes %d bytes, %v", whole.Len(), err)
	}
	blobs, _ := filepath.Glob(filepath.Join(r.e.Dir, "data", "containerd", "daemon", "io.containerd.content.v1.content",
		"blobs", "sha256", "*"))
	for _, blob := range blobs {
		if info, err := os.Stat(blob); err == nil && info.Size() > 1<<19 {
			if err := r.e.RemoveBlob(t.Context(), "sha256:"+filepath.Base(blob)); err != nil {
				t.Fatal(err)
			}
		}
	}
	err := r.driver.ReadContent(t.Context(), pinned.Digest, io.Discard)
	if !strings.Contains(fmt.Sprint(err), "the engine has left out") {
		t.Errorf("ReadContent of an image without its layer: %v", err)
	}
}
