package advisories

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

// discarded reads documents, and stores none.
type discarded struct{ sbom.Documents }

func (discarded) AddDocument(_ context.Context, r io.Reader) (core.Digest, int64, error) {
	size, err := io.Copy(io.Discard, r)
	return "", size, err
}

func TestSilentSourceIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/octet-stream", "a") {
		synctest.Test(t, func(t *testing.T) {
			l := New(Config{Documents: discarded{}, Logger: hclog.NewNullLogger()})
			l.client.Transport.(silence.Transport).Next.(*http.Transport).DialContext = peer.Dial

			began := time.Now()
			_, err := l.download(t.Context(), "http://advisories.example/all.zip", "")
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if core.CodeOf(err) != core.CodeUnavailable || !strings.Contains(err.Error(), "advisories.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
