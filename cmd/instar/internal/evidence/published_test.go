package evidence

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentServerIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "[") {
		synctest.Test(t, func(t *testing.T) {
			peer.SetDefault(t)

			began := time.Now()
			_, _, err := publishedAt(t.Context(), []string{"https://witness.example/log"}, audit.Trust{})
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "witness.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
