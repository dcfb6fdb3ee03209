package snapshot_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
)

// S3 accepts a file for a bucket with object lock only with a checksum, and in one request.
func TestPutRetained(t *testing.T) {
	server := newS3(t)
	var headers []http.Header
	server.meddleWith(func(_ http.ResponseWriter, r *http.Request) bool {
		headers = append(headers, r.Header.Clone())
		return false
	})
	place, err := bucket.Open(t.Context(), server.address(bucketName), bucket.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = place.Close() }()
	until := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, at := range []time.Time{{}, until} {
		if err := place.PutRetained(t.Context(), "a.jsonl", "application/x-ndjson", []byte("{}\n"), at); err != nil {
			t.Fatal(err)
		}
		h := headers[len(headers)-1]
		if h.Get("X-Amz-Checksum-Sha256") != "yj0WO6sFU4GCciYUBWjzvvfqrBh869doeOC2Pp5EI1Y=" ||
			h.Get("Content-Type") != "application/x-ndjson" {
			t.Errorf("headers %v", h)
		}
		if mode := h.Get("X-Amz-Object-Lock-Mode"); (mode == "COMPLIANCE") == at.IsZero() ||
			!at.IsZero() && !strings.HasPrefix(h.Get("X-Amz-Object-Lock-Retain-Until-Date"), "2030-01-02T03:04:05") {
			t.Errorf("until %v: headers %v", at, h)
		}
	}
	if len(headers) != 2 {
		t.Errorf("%d requests for two files", len(headers))
	}
	directory, err := bucket.Open(t.Context(), t.TempDir(), bucket.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = directory.Close() }()
	if err := directory.PutRetained(t.Context(), "a", "", nil, until); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("a directory that retains files: %v", err)
	}
}
