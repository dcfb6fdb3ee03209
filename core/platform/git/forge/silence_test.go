package forge

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentForgeIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "[") {
		synctest.Test(t, func(t *testing.T) {
			c := Client{Spec: core.ForgeSpec{API: "http://forge.example"}, HTTP: git.NewHTTPClient("")}
			c.HTTP.Transport.(silence.Transport).Next.(*http.Transport).DialContext = peer.Dial

			began := time.Now()
			_, _, err := c.call(t.Context(), http.MethodGet, "/pulls", nil)
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "forge.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
