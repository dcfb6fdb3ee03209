package docker_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
)

// TestImagesMoveBetweenEngines runs the local, saved and pulled images of each kind of engine on the other kinds.
func TestImagesMoveBetweenEngines(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	registry := startRegistry(t, engine, false)
	engines := map[string]*dockertest.Engine{"classic": quiet, "containerd": startNewest(t), "podman": startPodman(t)}
	for name, e := range engines {
		t.Run(name, func(t *testing.T) {
			from, local := newRig(t, e, ""), registry.Host+"/local:"+name
			built := from.pin(variant(t, e, local, "built"))
			archive := from.pin(from.saveImage(variant(t, e, local, "saved")))
			from.succeed(os.Remove(archive.Source))
			for _, other := range engines {
				if other != e {
					newRig(t, other, "").runExport(built, from.export(built))
					newRig(t, other, "").runExport(archive, from.export(archive))
				}
			}
		})
	}
	from := newRig(t, engine, "")
	_, err := registry.Push(t.Context(), engine, variant(t, engine, "instar/moved:1", "pushed"), "moved:1")
	from.succeed(err)
	source, _, err := registry.PushIndex(t.Context(), "moved:all", map[string]string{runtime.GOARCH: "moved:1"})
	from.succeed(err)
	pulled, late := from.pin(source), from.pin(registry.Host+"/moved:1")
	export := from.export(pulled)
	from.succeed(registry.Stop())
	for _, e := range engines {
		newRig(t, e, "").runExport(pulled, export)
	}
	if !*onNewest { // the classic store has no original manifest
		wantCode(t, from.driver.ExportArtifact(t.Context(), late.Digest, io.Discard), sdk.CodeUnavailable)
	}
}

func (r *rig) succeed(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) saveImage(id string) string {
	r.Helper()
	saved, err := r.e.API.ImageSave(r.Context(), []string{id})
	r.succeed(err)
	data, err := io.ReadAll(saved)
	path := filepath.Join(r.TempDir(), "image.tar")
	r.succeed(errors.Join(err, saved.Close(), os.WriteFile(path, data, 0o600)))
	return path
}

func (r *rig) export(a sdk.Artifact) []byte {
	r.Helper()
	var out bytes.Buffer
	r.succeed(r.driver.ExportArtifact(r.Context(), a.Digest, &out))
	return out.Bytes()
}

// runExport imports an image and runs it. Then Prune must remove it from the store and from the engine.
func (r *rig) runExport(a sdk.Artifact, export []byte) {
	r.Helper()
	countImages := func() int {
		list, err := r.e.API.ImageList(r.Context(), client.ImageListOptions{})
		r.succeed(err)
		return len(list.Items)
	}
	before := countImages()
	r.succeed(r.driver.ImportArtifact(r.Context(), a.Digest, bytes.NewReader(export)))
	r.pinned = a
	instance := r.create(r.spec(waits))
	_, err := r.driver.Prune(r.Context(), []string{a.Digest})
	r.succeed(err)
	if instance.State != sdk.StateRunning || !bytes.Equal(r.export(a), export) {
		r.Errorf("%s: the instance is %s, or the export has changed", a.Source, instance.State)
	}
	r.succeed(r.driver.ReadContent(r.Context(), a.Digest, io.Discard))
	r.succeed(r.driver.Destroy(r.Context(), instance.ID, 0))
	_, err = r.driver.Prune(r.Context(), nil)
	r.succeed(err)
	wantCode(r.T, r.driver.ExportArtifact(r.Context(), a.Digest, io.Discard), sdk.CodeNotFound)
	if after := countImages(); after != before {
		r.Errorf("%s: the engine has %d images after Prune, and had %d", a.Source, after, before)
	}
}

// An upload exists only while it is resolved, and its service is saved later.
func TestPruneSparesResolvedArchive(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	archive := sdk.Artifact{Source: r.saveImage(image)}
	limited, _ := sdk.WithSourceRule(r.Context(), sdk.SourceRule{Public: true})
	_, err := r.driver.Resolve(limited, archive)
	wantCode(t, err, sdk.CodeInvalidConfig)
	archive, err = r.driver.Resolve(r.Context(), archive)
	r.succeed(err)
	_, err = r.driver.Prune(r.Context(), nil)
	r.succeed(err)
	r.export(archive)
}
