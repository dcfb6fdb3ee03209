package artifact

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentSourceIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/octet-stream", "a") {
		synctest.Test(t, func(t *testing.T) {
			transport := client.Transport.(silence.Transport).Next.(*http.Transport)
			transport.DialTLSContext = peer.Dial
			defer func() { transport.DialTLSContext = nil }()
			source := download{&url.URL{Scheme: "https", Host: "builds.example"}, Limits{Bytes: 1 << 20}}

			began := time.Now()
			err := source.stream(t.Context(), io.Discard, func(int64, int64) {})
			if took := time.Since(began); err == nil || took != silence.ShortLimit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if sdk.CodeOf(err) != sdk.CodeUnavailable || !strings.Contains(err.Error(), "builds.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
