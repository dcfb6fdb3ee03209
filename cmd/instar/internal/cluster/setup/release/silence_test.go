package release

import (
	"io"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentServerIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/octet-stream", "a") {
		synctest.Test(t, func(t *testing.T) {
			peer.SetDefault(t)
			r := Release{folder: &url.URL{Scheme: "https", Host: "releases.example", Path: "/"}}

			began := time.Now()
			err := r.download(t.Context(), checksumsFile, io.Discard, maxText)
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "releases.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
