package sso

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentProviderIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "{") {
		synctest.Test(t, func(t *testing.T) {
			peer.SetDefault(t)
			p, err := New(Config{Issuer: "https://login.example"})
			if err != nil {
				t.Fatal(err)
			}

			began := time.Now()
			_, err = p.AuthorizationURL(t.Context())
			if took := time.Since(began); err == nil || took != requestTimeout {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if core.CodeOf(err) != core.CodeUnavailable || !strings.Contains(err.Error(), "login.example") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
