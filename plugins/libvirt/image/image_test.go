package image_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/ulikunitz/xz"

	"github.com/instarhq/instar/plugins/libvirt/image"
	"github.com/instarhq/instar/sdk"
)

var (
	disk   = withBytes(map[int]string{510: "\x55\xaa"})
	kernel = withBytes(map[int]string{510: "\x55\xaa", 0x202: "HdrS"})
)

// withBytes returns zeros with text at some offsets.
func withBytes(at map[int]string) []byte {
	data := make([]byte, 1<<20+512)
	for offset, text := range at {
		copy(data[offset:], text)
	}
	return data
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func archive(files map[string][]byte) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for name, data := range files {
		check(w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))}))
		must(w.Write(data))
	}
	check(w.Close())
	return out.Bytes()
}

func compress(format string, data []byte) []byte {
	var out bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&out)
	switch format {
	case "xz":
		w = must(xz.NewWriter(&out))
	case "zstd":
		w = must(zstd.NewWriter(&out))
	}
	must(w.Write(data))
	check(w.Close())
	return out.Bytes()
}

func newStore(t *testing.T) image.Store { return image.Store{Dir: t.TempDir(), MaxSize: 3 << 20} }

func writeFile(t *testing.T, data []byte) string {
	name := filepath.Join(t.TempDir(), "web.img")
	check(os.WriteFile(name, data, 0o600))
	return name
}

func wantError(t *testing.T, err error, code sdk.Code, text string) {
	t.Helper()
	if sdk.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v (%s), want %q (%s)", err, sdk.CodeOf(err), text, code)
	}
}

func TestPackagingDoesNotChangeTheImage(t *testing.T) {
	packed := archive(map[string][]byte{"./web/disk.raw": disk, "./web/._disk.raw": {1}, "README": {1}})
	for n, data := range [][]byte{disk, compress("gzip", disk), compress("zstd", disk), compress("xz", packed)} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(data) }))
		t.Cleanup(server.Close)
		for _, source := range []string{writeFile(t, data), server.URL} {
			s := newStore(t)
			a := must(s.Resolve(t.Context(), sdk.Artifact{Source: source, Checksum: digest.FromBytes(data).String()}))
			if a.Digest != digest.FromBytes(disk).String() ||
				!bytes.Equal(must(os.ReadFile(must(s.Open(a.Digest)).Disk)), disk) {
				t.Errorf("packaging %d at %s gives another image", n, source)
			}
		}
	}
}

func TestUnusableImagesAreRefused(t *testing.T) {
	const qcow = "QFI\xfb\x00\x00\x00\x03"
	for message, data := range map[string][]byte{
		"neither a qcow2":    []byte("<html>Please sign in</html>"),
		"backing file":       withBytes(map[int]string{0: qcow, 15: "\x70"}),
		"data file":          withBytes(map[int]string{0: qcow, 79: "\x04"}),
		"encrypted":          withBytes(map[int]string{0: qcow, 35: "\x02"}),
		"is a kernel":        kernel,
		"incomplete":         compress("gzip", disk)[:500],
		"max_image_size":     compress("gzip", bytes.Repeat(disk, 3)),
		"more than one disk": archive(map[string][]byte{"a.img": disk, "b.img": disk}),
		"needs a disk":       archive(map[string][]byte{"initrd.img": {1}}),
		"neither a bzImage":  archive(map[string][]byte{"kernel": {1}}),
	} {
		s := newStore(t)
		_, err := s.Resolve(t.Context(), sdk.Artifact{Source: writeFile(t, data)})
		wantError(t, err, sdk.CodeInvalidConfig, message)
		if left := must(os.ReadDir(s.Dir)); len(left) > 0 {
			t.Errorf("%s: %v is left", message, left)
		}
	}
}

func TestBzip2(t *testing.T) {
	sector := disk[:512]
	packed := must(base64.StdEncoding.DecodeString("QlpoOTFBWSZTWQYhwr8AAABCEMAAAgAAEAAIIAAwzTQYyCS5JxdyRThQkAYhwr8="))
	if a := must(newStore(t).Resolve(t.Context(),
		sdk.Artifact{Source: writeFile(t, packed)})); a.Digest != digest.FromBytes(sector).String() {
		t.Errorf("the digest is %s, want that of the unpacked disk", a.Digest)
	}
}

func TestTruncatedQcowIsRefused(t *testing.T) {
	noise := make([]byte, 1<<20)
	for n := range noise {
		noise[n] = byte(rand.N(16)) // it can be compressed, but not to nothing
	}
	raw := writeFile(t, noise)
	for _, options := range []string{
		"-ocompat=0.10", "-c", "-oextended_l2=on", "-ocluster_size=512", "-opreallocation=metadata",
	} {
		path := filepath.Join(t.TempDir(), "web.qcow2")
		check(exec.Command("qemu-img", "convert", "-fraw", "-Oqcow2", options, raw, path).Run())
		if _, err := newStore(t).Resolve(t.Context(), sdk.Artifact{Source: path}); err != nil {
			t.Errorf("%s: %v", options, err)
		}
		for _, size := range []int64{must(os.Stat(path)).Size() * 3 / 4, 1024} {
			check(os.Truncate(path, size))
			_, err := newStore(t).Resolve(t.Context(), sdk.Artifact{Source: path})
			wantError(t, err, sdk.CodeInvalidConfig, "damaged or incomplete")
		}
	}
}

func TestFetchRefusesChangedSource(t *testing.T) {
	a := must(newStore(t).Resolve(t.Context(), sdk.Artifact{Source: writeFile(t, disk)}))
	check(newStore(t).Fetch(t.Context(), a, nil))
	check(os.WriteFile(a.Source, disk[:512], 0o600))
	wantError(t, newStore(t).Fetch(t.Context(), a, nil), sdk.CodeNotFound, "no longer")
}

func TestInterruptedDownloadIsUnavailable(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(len(disk)))
		_, _ = w.Write(disk[:4096])
	}))
	defer server.Close()
	_, err := newStore(t).Resolve(t.Context(), sdk.Artifact{Source: server.URL})
	wantError(t, err, sdk.CodeUnavailable, "interrupted")
}

func TestSourceRule(t *testing.T) {
	s, private, linking := newStore(t), writeFile(t, disk), t.TempDir()
	check(os.Symlink(private, linking+"/disk"))
	ctx, _ := sdk.WithSourceRule(t.Context(), sdk.SourceRule{Private: []string{filepath.Dir(private)}})
	_, err := s.Resolve(ctx, sdk.Artifact{Source: linking})
	wantError(t, err, sdk.CodeInvalidConfig, "belongs to the daemon")

	stored := must(s.Resolve(t.Context(), sdk.Artifact{Source: private}))
	ctx, _ = sdk.WithSourceRule(t.Context(), sdk.SourceRule{Public: true})
	_, err = s.Resolve(ctx, sdk.Artifact{Source: private, Checksum: stored.Digest})
	wantError(t, err, sdk.CodeInvalidConfig, "not every user")
}

func TestRegistry(t *testing.T) {
	content := map[string][]byte{} // by tag or digest
	put := func(name string, data []byte) oci.Descriptor {
		d := oci.Descriptor{
			Digest: digest.FromBytes(data), Size: int64(len(data)), Annotations: map[string]string{oci.AnnotationTitle: name},
		}
		content[name], content[d.Digest.String()] = data, data
		return d
	}
	push := func(tag string, layers ...oci.Descriptor) oci.Descriptor {
		return put(tag, must(json.Marshal(oci.Manifest{Layers: layers})))
	}
	files := push("files", put("vmlinuz", kernel), put("initrd.img", compress("gzip", []byte("cpio"))),
		put("README.md", []byte("x")))
	container := push("container", put("", compress("gzip", archive(map[string][]byte{"disk/downloaded": disk}))))
	files.Platform, container.Platform = &oci.Platform{Architecture: "arm64"}, &oci.Platform{Architecture: "amd64"}
	index := put("latest", must(json.Marshal(oci.Index{Manifests: []oci.Descriptor{files, container}})))
	push("damaged", put("disk.raw", disk))
	content[digest.FromBytes(disk).String()] = withBytes(map[int]string{509: "x\x55\xaa"})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, found := content[path.Base(r.URL.Path)]
		if _, password, _ := r.BasicAuth(); password != "b" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if !found || strings.Contains(r.URL.Path, "/referrers/") {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(data)
	}))
	defer server.Close()
	s, host := newStore(t), server.Listener.Addr().String()
	resolve := func(name string) (sdk.Artifact, error) {
		return s.Resolve(t.Context(), sdk.Artifact{Source: host + name})
	}

	_, err := resolve("/web")
	wantError(t, err, sdk.CodeInvalidConfig, "insecure_registries")
	s.InsecureRegistries = []string{host}
	_, err = resolve("/web")
	wantError(t, err, sdk.CodeInvalidConfig, "registry_config")
	s.Credentials = writeFile(t, fmt.Appendf(nil, `{"auths": {%q: {"auth": "YTpi"}}}`, host))
	_, err = resolve("/web:missing")
	wantError(t, err, sdk.CodeNotFound, "does not exist")
	_, err = resolve("/web:damaged")
	wantError(t, err, sdk.CodeInvalidConfig, "damaged")
	if i := must(s.Open(must(resolve("/web:files")).Digest)); !bytes.Equal(must(os.ReadFile(i.Initramfs)),
		content["initrd.img"]) {
		t.Errorf("the initramfs has changed")
	}
	if a := must(s.Resolve(t.Context(), sdk.Artifact{
		Source: "oci://" + host + "/web", Checksum: index.Digest.String(),
	})); a.Digest != digest.FromBytes(disk).String() {
		t.Errorf("the index gives %s, want the disk for amd64", a.Digest)
	}

	content["list"] = []byte(`{"tags": ["1.0", "1.1"]}`)
	if tags := must(s.Versions(t.Context(), host+"/web:1.0")); len(tags) != 2 {
		t.Errorf("the versions are %q", tags)
	}

	// A signature counts for the image that its manifest has, wherever the tag points now.
	statement := put("statement", []byte("{}"))
	statement.MediaType, statement.Annotations["dev.cosignproject.cosign/signature"] = sdk.TypeSimpleSigning, "c2ln"
	push("sha256-"+index.Digest.Encoded()+".sig", statement)
	signed, other := must(resolve("/web")), must(resolve("/web:files"))
	other.Source = signed.Source
	found := must(s.Signatures(t.Context(), signed))
	if len(found) != 1 || found[0].Digest != index.Digest.String() || string(found[0].Signature) != "sig" {
		t.Errorf("the signatures are %+v", found)
	}
	if found := must(s.Signatures(t.Context(), other)); len(found) > 0 {
		t.Errorf("another image has the signatures %+v", found)
	}
}
