package secretsource

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentVaultIsAskedOnce(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "{") {
		synctest.Test(t, func(t *testing.T) {
			peer.SetDefault(t)
			t.Setenv("VAULT_ADDR", "https://vault.example")
			t.Setenv("VAULT_TOKEN", "token")
			c, err := newVaultClient()
			if err != nil {
				t.Fatal(err)
			}

			began := time.Now()
			_, err = c.readSecret(t.Context(), "secret/shop")
			if took := time.Since(began); err == nil || took != silence.ShortLimit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "vault.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
