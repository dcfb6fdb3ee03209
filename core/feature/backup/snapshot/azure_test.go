package snapshot_test

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/instarhq/instar/core"
)

// azureServer implements the parts of Azure's blob storage that snapshots need. It has one container, and lists two
// files per page.
type azureServer struct {
	url    string
	meddle func(http.ResponseWriter, *http.Request) (done bool)

	mu     sync.Mutex
	blobs  map[string][]byte
	blocks map[string][]byte // blocks of partial uploads, by id
}

func newAzure(t *testing.T, meddle func(http.ResponseWriter, *http.Request) bool) *azureServer {
	t.Helper()
	for name, value := range map[string]string{
		"AZURE_STORAGE_ACCOUNT": "instar", "AZURE_STORAGE_KEY": "c2VjcmV0", "AZURE_STORAGE_SAS_TOKEN": "",
		"AZURE_STORAGE_CONNECTION_STRING": "",
		"AZURE_STORAGE_DOMAIN":            "", "AZURE_STORAGE_PROTOCOL": "", "AZURE_STORAGE_IS_CDN": "",
		"AZURE_STORAGE_IS_LOCAL_EMULATOR": "",
	} {
		t.Setenv(name, value)
	}
	s := &azureServer{meddle: meddle, blobs: map[string][]byte{}, blocks: map[string][]byte{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *azureServer) address() string {
	return "azblob://backups?protocol=http&prefix=prod/&domain=" + strings.TrimPrefix(s.url, "http://")
}

func (s *azureServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.meddle != nil && s.meddle(w, r) {
		return
	}
	body, _ := io.ReadAll(r.Body) // refuses an incomplete upload because of its length
	name, ours := strings.CutPrefix(r.URL.Path, "/instar/backups")
	name = strings.TrimPrefix(name, "/")
	if !ours || !strings.HasPrefix(r.Header.Get("Authorization"), "SharedKey instar:") ||
		int64(len(body)) != max(0, r.ContentLength) {
		refuseAzure(w, http.StatusForbidden, "AuthenticationFailed")
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	query := r.URL.Query()
	w.Header().Set("Last-Modified", "Mon, 23 Nov 2026 00:00:00 GMT")
	w.Header().Set("ETag", `"1"`)
	switch blob, there := s.blobs[name]; {
	case query.Get("comp") == "list":
		s.list(w, query.Get("prefix"), query.Get("marker"))
	case query.Get("comp") == "block":
		s.blocks[query.Get("blockid")] = body
		w.WriteHeader(http.StatusCreated)
	case query.Get("comp") == "blocklist":
		s.blobs[name] = s.join(body)
		w.WriteHeader(http.StatusCreated)
	case r.Method == http.MethodPut:
		s.blobs[name] = body
		w.WriteHeader(http.StatusCreated)
	case !there:
		refuseAzure(w, http.StatusNotFound, "BlobNotFound")
	case r.Method == http.MethodDelete:
		delete(s.blobs, name)
		w.WriteHeader(http.StatusAccepted)
	default:
		http.ServeContent(w, r, name, time.Time{}, strings.NewReader(string(blob)))
	}
}

// join commits the blocks of a list.
func (s *azureServer) join(list []byte) []byte {
	var named struct{ Latest []string }
	if err := xml.Unmarshal(list, &named); err != nil {
		panic(err)
	}
	whole := []byte{}
	for _, id := range named.Latest {
		whole = append(whole, s.blocks[id]...)
	}
	return whole
}

func (s *azureServer) list(w io.Writer, prefix, marker string) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.blobs)), func(name string) bool {
		return !strings.HasPrefix(name, prefix) || name < marker
	})
	next := ""
	if len(names) > 2 {
		names, next = names[:2], names[2]
	}
	_, _ = fmt.Fprint(w, `<?xml version="1.0" encoding="utf-8"?><EnumerationResults><Blobs>`)
	for _, name := range names {
		_, _ = fmt.Fprintf(w,
			`<Blob><Name>%s</Name><Properties><Last-Modified>Mon, 23 Nov 2026 00:00:00 GMT</Last-Modified><Etag>1</Etag>`+
				`<Content-Length>%d</Content-Length></Properties></Blob>`, name, len(s.blobs[name]))
	}
	_, _ = fmt.Fprintf(w, `</Blobs><NextMarker>%s</NextMarker></EnumerationResults>`, next)
}

func refuseAzure(w http.ResponseWriter, status int, code string) {
	w.Header().Set("x-ms-error-code", code)
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>No. Time:%s</Message></Error>", code, time.Now())
}

func TestAzure(t *testing.T) {
	f, server := newFixture(t), newAzure(t, nil)
	var last core.SnapshotFile
	for i := range 5 {
		if i == 4 {
			manyParts(f)
		}
		f.now = f.now.Add(time.Hour)
		f.state.head.Size = uint64(100 + i)
		file, _, err := f.repository.Save(t.Context(), server.address(), core.SnapshotParts{})
		if err != nil {
			t.Fatal(err)
		}
		last = file
	}
	if len(server.blocks) == 0 {
		t.Error("it was not uploaded in parts")
	}
	if files, err := f.repository.List(t.Context(), server.address(), "dev"); err != nil || len(files) != 5 ||
		files[0].Name != last.Name {
		t.Errorf("files %+v, %v", files, err)
	}
	if file, report, err := f.repository.Drill(t.Context(), server.address(), "dev", f.trust); err != nil ||
		file.Name != last.Name || !report.Restored {
		t.Errorf("drill of %s: %+v, %v", file.Name, report, err)
	}
	if gone, err := f.repository.Prune(t.Context(), server.address(), "dev", 2, 0); err != nil || len(gone) != 3 ||
		len(server.blobs) != 2 {
		t.Errorf("pruned %+v, %v; %d files are left", gone, err, len(server.blobs))
	}
}

func TestAzureThatFails(t *testing.T) {
	refuses := func(status int, code string) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, _ *http.Request) bool { refuseAzure(w, status, code); return true }
	}
	for name, test := range map[string]struct {
		meddle func(http.ResponseWriter, *http.Request) bool
		code   core.Code
		says   string
		hint   string
	}{
		"silent": {func(_ http.ResponseWriter, r *http.Request) bool {
			_, _ = io.Copy(io.Discard, r.Body) // the server notices the disconnected client only then
			<-r.Context().Done()
			return true
		}, core.CodeUnavailable, "does not answer", "endpoint"},
		"no container": {
			refuses(http.StatusNotFound, "ContainerNotFound"), core.CodeNotFound, "ContainerNotFound", "create the container",
		},
		"wrong key": {
			refuses(http.StatusForbidden, "AuthenticationFailed"), core.CodeDenied, "AuthenticationFailed", "AZURE_STORAGE_KEY",
		},
		"busy": {refuses(http.StatusServiceUnavailable, "ServerBusy"), core.CodeUnavailable, "ServerBusy", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f, server := newFixture(t), newAzure(t, test.meddle)
			if name == "silent" {
				f.repository.Patience = 200 * time.Millisecond
			}
			// without the SDK's pauses between attempts
			once := policy.WithRetryOptions(t.Context(), policy.RetryOptions{MaxRetries: -1})
			for what, call := range map[string]func(context.Context) error{
				"save": func(ctx context.Context) error {
					_, _, err := f.repository.Save(ctx, server.address(), core.SnapshotParts{})
					return err
				},
				"list": func(ctx context.Context) error { _, err := f.repository.List(ctx, server.address(), "dev"); return err },
				"drill": func(ctx context.Context) error {
					_, _, err := f.repository.Drill(ctx, server.address(), "dev", f.trust)
					return err
				},
			} {
				e, ok := core.AsError(call(once))
				if !ok || e.Code != test.code || !strings.Contains(e.Error(), test.says) || !strings.Contains(e.Hint, test.hint) {
					t.Errorf("%s: %+v", what, e)
				}
				if again := call(once); ok && again.Error() != e.Error() {
					t.Errorf("%s: the second error is\n%v\nand the first\n%v", what, again, e)
				}
			}
		})
	}
}
