package installed

import (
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

			began := time.Now()
			from, err := open(t.Context(), "https://vendor.example/driver", "")
			if err == nil {
				_, err = copyTo(t.TempDir(), from)
			}
			if took := time.Since(began); err == nil || took != silence.ShortLimit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "vendor.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
