package snapshot_test

import (
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
)

func TestS3(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	address := server.address(bucketName)
	var names []string
	for i := range 4 {
		f.now = f.now.Add(time.Hour)
		f.state.head.Size = uint64(100 + i)
		file, _, err := f.repository.Save(t.Context(), address, core.SnapshotParts{Artifacts: true})
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, file.Name)
	}
	others := []string{
		"dev-g1-s9-20200101T000000Z.instar", "prod/dev-notes.txt", "prod/other-g1-s1-20200101T000000Z.instar",
	}
	for _, name := range others {
		server.put(t, name)
	}
	files, err := f.repository.List(t.Context(), address, "dev")
	if err != nil || len(files) != 4 || files[0].Name != names[3] || files[0].Seq != 103 || files[0].Bytes < 1000 {
		t.Fatalf("files %+v, %v", files, err)
	}
	gone, err := f.repository.Prune(t.Context(), address, "dev", 2, 0)
	if err != nil || len(gone) != 2 || gone[0].Name != names[1] || gone[1].Name != names[0] {
		t.Errorf("pruned %+v, %v", gone, err)
	}
	want := append(slices.Clone(others), "prod/"+names[2], "prod/"+names[3])
	slices.Sort(want)
	if got := server.inBucket(t); !slices.Equal(got, want) {
		t.Errorf("the bucket has %q, want %q", got, want)
	}
	file, report, err := f.repository.Drill(t.Context(), address, "dev", f.trust)
	if err != nil || file.Name != names[3] || !report.Restored {
		t.Errorf("drill of %s: %+v, %v", file.Name, report, err)
	}
	f.state.head.Size = 102
	// restore and verify get the address of a file.
	r, err := bucket.OpenFile(t.Context(), strings.Replace(address, "?", "/"+names[2]+"?", 1))
	if err != nil {
		t.Fatal(err)
	}
	report, err = f.repository.Verify(t.Context(), r, f.trust, true)
	if err = errors.Join(err, r.Close()); err != nil || !report.Restored || report.Records != 102 {
		t.Errorf("%+v, %v", report, err)
	}
	for _, request := range server.seen() {
		if strings.Contains(request, "accept-encoding") {
			t.Errorf("a header that proxies rewrite is signed: %s", request)
		}
	}
}

// manyParts returns a state that is uploaded in several parts.
func manyParts(f *fixture) {
	f.state.data = make([]byte, 18<<20)
	_, _ = rand.Read(f.state.data)
}

// TestS3OfManyPages lists more files than a server returns at once.
func TestS3OfManyPages(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	const files = 1001
	for n := range files {
		server.put(t, fmt.Sprintf("prod/dev-g1-s%d-20200101T000000Z.instar", n))
	}
	got, err := f.repository.List(t.Context(), server.address(bucketName), "dev")
	if err != nil || len(got) != files {
		t.Errorf("%d files, %v; want %d", len(got), err, files)
	}
	// Some servers do not support pages, and start again.
	stored := gofakes3.New(server.objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()
	server.meddleWith(func(w http.ResponseWriter, r *http.Request) bool {
		query := r.URL.Query()
		query.Del("continuation-token")
		r.URL.RawQuery = query.Encode()
		stored.ServeHTTP(w, r)
		return true
	})
	if _, err := f.repository.List(t.Context(), server.address(bucketName),
		"dev"); core.CodeOf(err) != core.CodeUnavailable || !strings.Contains(err.Error(), "first page again") {
		t.Errorf("of a server that begins again: %v", err)
	}
}

func TestS3InParts(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	manyParts(f)
	if _, _, err := f.repository.Save(t.Context(), server.address(bucketName), core.SnapshotParts{}); err != nil {
		t.Fatal(err)
	}
	if requests := strings.Join(server.seen(), "\n"); !strings.Contains(requests, "partNumber=3") {
		t.Errorf("it was not uploaded in parts: %s", requests)
	}
	if _, report, err := f.repository.Drill(t.Context(), server.address(bucketName), "dev", f.trust); err != nil ||
		!report.Restored {
		t.Errorf("%+v, %v", report, err)
	}
}

// Nothing else would show that the server stores a file without the key that the address names.
func TestS3EncryptsAsTheAddressSays(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	asked := make(chan string, 100)
	server.meddleWith(func(_ http.ResponseWriter, r *http.Request) bool {
		isWhole := r.Method == http.MethodPut && !r.URL.Query().Has("partNumber")
		if isWhole || r.URL.Query().Has("uploads") {
			const header = "X-Amz-Server-Side-Encryption"
			asked <- r.Method + " " + r.Header.Get(header) + " " + r.Header.Get(header+"-Aws-Kms-Key-Id")
		}
		return false
	})

	address := server.address(bucketName) + "&ssetype=AWS:KMS&kmskeyid=ours"
	for _, want := range []string{"PUT aws:kms ours", "POST aws:kms ours"} {
		if _, _, err := f.repository.Save(t.Context(), address, core.SnapshotParts{}); err != nil {
			t.Fatal(err)
		}
		if got := <-asked; got != want {
			t.Errorf("the upload began with %q, want %q", got, want)
		}
		manyParts(f)
		f.now = f.now.Add(time.Hour)
	}
}

// A private server has a private certificate authority.
func TestS3OverTLS(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	secure := httptest.NewTLSServer(server.handler)
	defer secure.Close()
	address := strings.Replace(server.address(bucketName), server.url, secure.URL, 1)
	if _, err := f.repository.List(t.Context(), address, "dev"); core.CodeOf(err) != core.CodeUnavailable ||
		!strings.Contains(err.Error(), "certificate") {
		t.Errorf("a server with an unknown certificate authority: %v", err)
	}
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CA_BUNDLE", authority)
	if _, _, err := f.repository.Save(t.Context(), address, core.SnapshotParts{}); err != nil {
		t.Fatal(err)
	}
	if _, report, err := f.repository.Drill(t.Context(), address, "dev", f.trust); err != nil || !report.Restored {
		t.Errorf("%+v, %v", report, err)
	}
}

func hangUp(_ http.ResponseWriter, r *http.Request) bool {
	_, _ = io.CopyN(io.Discard, r.Body, 1000)
	panic(http.ErrAbortHandler)
}

func TestS3ThatFails(t *testing.T) {
	tests := []struct {
		name   string
		bucket string
		env    map[string]string
		meddle func(http.ResponseWriter, *http.Request) bool
		code   core.Code
		says   string
		hint   string
	}{
		{name: "no bucket", bucket: "none", code: core.CodeNotFound, says: "NoSuchBucket", hint: "create the bucket"},
		{
			name: "unknown key", env: map[string]string{"AWS_ACCESS_KEY_ID": "other"}, code: core.CodeDenied,
			says: "InvalidAccessKeyId", hint: "AWS_ACCESS_KEY_ID",
		},
		{
			name: "wrong secret", env: map[string]string{"AWS_SECRET_ACCESS_KEY": "other"}, code: core.CodeDenied,
			says: "SignatureDoesNotMatch", hint: "AWS_SECRET_ACCESS_KEY",
		},
		{
			name: "no credentials", env: map[string]string{"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""},
			code: core.CodeDenied,
			says: "no credentials", hint: "AWS_ACCESS_KEY_ID",
		},
		{
			name:   "not allowed",
			meddle: func(w http.ResponseWriter, _ *http.Request) bool { refuse(w, "AccessDenied"); return true },
			code:   core.CodeDenied, says: "AccessDenied: No", hint: "must be allowed",
		},
		{name: "silent", meddle: func(_ http.ResponseWriter, r *http.Request) bool {
			_, _ = io.Copy(io.Discard, r.Body) // the server notices the disconnected client only then
			<-r.Context().Done()
			return true
		}, code: core.CodeUnavailable, says: "does not answer", hint: "endpoint"},
		{name: "cut off", meddle: hangUp, code: core.CodeUnavailable, says: "cut off", hint: "try again"},
		{
			name: "ill", meddle: func(w http.ResponseWriter, _ *http.Request) bool {
				w.WriteHeader(http.StatusServiceUnavailable)
				return true
			},
			code: core.CodeUnavailable, says: "ServiceUnavailable",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f, server := newFixture(t), newS3(t)
			if tt.name == "silent" {
				f.repository.Patience = 200 * time.Millisecond
			}
			for name, value := range tt.env {
				t.Setenv(name, value)
			}
			server.meddleWith(tt.meddle)
			if tt.bucket == "" {
				tt.bucket = bucketName
			}
			address := server.address(tt.bucket)
			_, _, saved := f.repository.Save(t.Context(), address, core.SnapshotParts{})
			_, listed := f.repository.List(t.Context(), address, "dev")
			_, pruned := f.repository.Prune(t.Context(), address, "dev", 1, 0)
			_, _, drilled := f.repository.Drill(t.Context(), address, "dev", f.trust)
			for what, err := range map[string]error{"save": saved, "list": listed, "prune": pruned, "drill": drilled} {
				e, ok := core.AsError(err)
				if !ok || e.Code != tt.code || !strings.Contains(e.Error(), tt.says) || !strings.Contains(e.Hint, tt.hint) ||
					!strings.Contains(e.Error(), "s3://"+tt.bucket+"?") || strings.Contains(e.Error(), secret) {
					t.Errorf("%s: %s error %v, hint %+v", what, core.CodeOf(err), err, e)
				}
			}
			_, _, again := f.repository.Save(t.Context(), address, core.SnapshotParts{})
			if again == nil || again.Error() != saved.Error() {
				t.Errorf("the second error is\n%v\nand the first\n%v", again, saved)
			}
			if got := server.inBucket(t); len(got) != 0 {
				t.Errorf("the bucket has %q", got)
			}
		})
	}
}

// An interrupted upload leaves neither an incomplete snapshot nor parts that cost money. The next upload is complete.
func TestS3UploadCutOff(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	manyParts(f)
	server.meddleWith(func(w http.ResponseWriter, r *http.Request) bool {
		return r.URL.Query().Get("partNumber") == "2" && hangUp(w, r)
	})
	address := server.address(bucketName)
	_, _, err := f.repository.Save(t.Context(), address, core.SnapshotParts{})
	if core.CodeOf(err) != core.CodeUnavailable || !strings.Contains(err.Error(), "s3://backups?") {
		t.Errorf("error %v", err)
	}
	if got := server.inBucket(t); len(got) != 0 {
		t.Errorf("the bucket has %q", got)
	}
	if files, err := f.repository.List(t.Context(), address, "dev"); err != nil || len(files) != 0 {
		t.Errorf("listed %v, %v", files, err)
	}
	if !slices.ContainsFunc(server.seen(), func(r string) bool {
		return strings.HasPrefix(r, "DELETE ") && strings.Contains(r, "uploadId=")
	}) {
		t.Error("the parts that were there are left behind")
	}
	server.meddleWith(nil)
	if _, _, err := f.repository.Save(t.Context(), address, core.SnapshotParts{}); err != nil {
		t.Error(err)
	}
	if files, err := f.repository.List(t.Context(), address, "dev"); err != nil || len(files) != 1 {
		t.Errorf("listed %v, %v", files, err)
	}
}

// An interrupted download does not mean that the snapshot is damaged.
func TestS3DownloadCutOff(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	address := server.address(bucketName)
	if _, _, err := f.repository.Save(t.Context(), address, core.SnapshotParts{}); err != nil {
		t.Fatal(err)
	}
	server.meddleWith(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, ".instar") {
			return false
		}
		w.Header().Set("Content-Length", "100000")
		w.Header().Set("Last-Modified", "Mon, 23 Nov 2026 00:00:00 GMT")
		_, _ = w.Write(f.file(t)[:20_000])
		return hangUp(w, r)
	})
	_, _, err := f.repository.Drill(t.Context(), address, "dev", f.trust)
	if core.CodeOf(err) != core.CodeUnavailable || !strings.Contains(err.Error(), "s3://backups?") {
		t.Errorf("error %v", err)
	}
}
