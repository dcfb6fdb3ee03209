package image

import (
	"io"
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
			webTransport.DialTLSContext = peer.Dial
			defer func() { webTransport.DialTLSContext = nil }()

			began := time.Now()
			_, err := readURL(t.Context(), "https://images.example/web.qcow2", func(r io.Reader) (string, error) {
				_, err := io.Copy(io.Discard, r)
				return "", err
			})
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if sdk.CodeOf(err) != sdk.CodeUnavailable || !strings.Contains(err.Error(), "images.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
