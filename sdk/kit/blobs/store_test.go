package blobs

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk"
)

var (
	amd64 = ocispec.Platform{OS: "linux", Architecture: "amd64"}
	sum   = digest.FromString

	layer    = strings.Repeat("layer", 200)
	config   = configFor("amd64")
	manifest = fmt.Sprintf(`{"config":{"digest":%q},"layers":[{"digest":%q}]}`, sum(config), sum(zipped(layer)))
	index    = fmt.Sprintf(`{"manifests":[{"digest":%q,"platform":{"os":"linux","architecture":"arm64"}},
		{"digest":%[1]q,"platform":{"os":"linux","architecture":"amd64","variant":"v3"}},
		{"digest":%q,"platform":{"os":"linux","architecture":"amd64"}}]}`, sum("absent"), sum(manifest))

	classic = files{savedFile: `[{"Config":"c","Layers":["l"]}]`, "c": config, "l": layer}
	oci     = files{"index.json": listing(sum(index)), "i": index, "m": manifest, "c": config, "l": zipped(layer)}
)

func configFor(architecture string) string {
	return fmt.Sprintf(`{"os":"linux","architecture":%q,"rootfs":{"type":"layers","diff_ids":[%q]}}`,
		architecture, sum(layer))
}

func listing(d digest.Digest) string { return fmt.Sprintf(`{"manifests":[{"digest":%q}]}`, d) }

func zipped(text string) string {
	var out strings.Builder
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.String()
}

type files map[string]string

// with returns the tar archive of the files, after changes.
func (f files) with(changes files) string {
	all := maps.Clone(f)
	maps.Copy(all, changes)
	var out strings.Builder
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(all[name]))})
		_, _ = w.Write([]byte(all[name]))
	}
	_ = w.Close()
	return out.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func storeWith(t *testing.T, archives ...string) *Store {
	t.Helper()
	s, err := Open(t.TempDir())
	must(t, err)
	for _, archive := range archives {
		_, err := s.AddArchive(t.Context(), strings.NewReader(archive), amd64)
		must(t, err)
	}
	return s
}

func TestArchives(t *testing.T) {
	for name, c := range map[string]struct{ archive, root string }{
		"saved":             {classic.with(nil), config},
		"saved and gzipped": {zipped(classic.with(nil)), config},
		"gzipped layers":    {classic.with(files{"l": zipped(layer)}), config},
		"Docker 25":         {classic.with(files{"index.json": listing(sum(manifest))}), config},
		"OCI":               {oci.with(files{"../stray": "x"}), index},
		"containerd":        {oci.with(files{savedFile: classic[savedFile]}), index},
	} {
		t.Run(name, func(t *testing.T) {
			var export bytes.Buffer
			must(t, storeWith(t, c.archive).Export(sum(c.root), &export))
			must(t, storeWith(t).Import(t.Context(), sum(c.root), &export, amd64))
		})
	}
}

// The store has the intact images, and an archive must not get its missing blobs from them.
func TestBadArchivesLeaveNothing(t *testing.T) {
	s, named := storeWith(t, classic.with(nil), oci.with(nil)), sum(config).Encoded()
	for name, c := range map[string]struct{ archive, says string }{
		"empty":            {"", "not a complete tar"},
		"text":             {layer, "not a complete tar"},
		"cut off":          {classic.with(nil)[:2000], "not a complete tar"},
		"cut gzip":         {zipped(classic.with(nil))[:100], "not a complete tar"},
		"other files":      {files{"run": "x"}.with(nil), "has 0 images"},
		"two images":       {classic.with(files{savedFile: "[{},{}]"}), "has 2 images"},
		"two OCI images":   {oci.with(files{"index.json": index}), "has 2 images"},
		"changed layer":    {classic.with(files{"l": "x"}), "lacks " + sum(layer).String()},
		"changed config":   {classic.with(files{savedFile: `[{"Config":"` + named + `"}]`, named: config + " "}), "damaged"},
		"changed manifest": {oci.with(files{"m": "x"}), "lacks " + sum(manifest).String()},
		"not JSON":         {classic.with(files{"c": "x"}), "not valid JSON"},
		"not an image":     {classic.with(files{"c": "{}"}), "not an image"},
		"path as digest":   {oci.with(files{"index.json": listing("sha256:../x")}), "not a SHA-256"},
		"other platform":   {classic.with(files{"c": configFor("arm64")}), "--platform linux/amd64"},
	} {
		_, err := s.AddArchive(t.Context(), strings.NewReader(c.archive), amd64)
		left, _ := os.ReadDir(s.Dir)
		if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), c.says) || len(left) != 2 {
			t.Errorf("%s: %v, want %q; the store has %v", name, err, c.says, left)
		}
	}
}

func TestImportVerifiesEveryPart(t *testing.T) {
	var export bytes.Buffer
	must(t, storeWith(t, classic.with(nil)).Export(sum(config), &export))
	const released = "sha256:21a66cb016146210a70e7c399923577ceb931a2179c0a7835e1f5d2ffbe09c9d"
	if got := digest.FromBytes(export.Bytes()); got != released {
		t.Errorf("the export is %s: with a changed format, the images of old backups are refused", got)
	}
	s := storeWith(t)
	for at := 0; at < export.Len(); at += 61 {
		changed := bytes.Clone(export.Bytes())
		changed[at] ^= 1
		for _, data := range [][]byte{changed, changed[:at]} {
			if err := s.Import(t.Context(), sum(config), bytes.NewReader(data), amd64); err == nil {
				t.Fatalf("%d bytes with damage at %d are imported", len(data), at)
			}
		}
	}
	err := s.Import(t.Context(), sum(config), &export, ocispec.Platform{OS: "linux", Architecture: "arm64"})
	if err == nil || !strings.Contains(err.Error(), "is for linux/amd64") {
		t.Errorf("on another platform: %v", err)
	}
}

func TestSharedLayer(t *testing.T) {
	second := classic.with(files{"c": config + " "})
	s := storeWith(t, classic.with(nil), second)
	if freed, err := s.Remove(sum(config + " ")); err != nil || freed == 0 || freed >= int64(len(layer)) {
		t.Errorf("Remove frees %d bytes, and the shared layer has %d: %v", freed, len(layer), err)
	}
	must(t, s.Export(sum(config), io.Discard))

	must(t, os.WriteFile(s.path(sum(config), sum(layer).Encoded()), []byte("damaged"), 0o600))
	added, err := s.AddArchive(t.Context(), strings.NewReader(second), amd64)
	must(t, err)
	must(t, s.Export(added, io.Discard))
	if err := s.Export(sum(config), io.Discard); sdk.CodeOf(err) != sdk.CodeNotFound || s.Has(sum(config)) {
		t.Errorf("a damaged image must be removed: %v", err)
	}
}

func TestFailureOfTheReceiverRemovesNothing(t *testing.T) {
	s := storeWith(t, classic.with(nil))
	r, w := io.Pipe()
	must(t, r.CloseWithError(&os.PathError{Op: "open", Path: "/run/docker.sock", Err: os.ErrNotExist}))

	if err := s.Export(sum(config), w); err == nil || !s.Has(sum(config)) {
		t.Errorf("after %v, the store has the image: %v", err, s.Has(sum(config)))
	}
}
