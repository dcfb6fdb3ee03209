package registry_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func listTags(t *testing.T, peer silencetest.Peer) ([]string, error) {
	t.Helper()
	r, err := registry.Open("registry.example/web", registry.Options{Transport: peer.Transport()})
	if err != nil {
		t.Fatal(err)
	}
	return r.Versions(t.Context())
}

func TestSilentRegistryIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", `{"tags": [`) {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := listTags(t, peer)
			if sdk.CodeOf(err) != sdk.CodeUnavailable || !strings.Contains(err.Error(), "registry.example") {
				t.Errorf("%s: %v", name, err)
			}
			if took := time.Since(began); took != silence.Limit {
				t.Errorf("%s: it took %s", name, took)
			}
		})
	}
}

func TestSlowRegistryIsNotCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tags, err := listTags(t, silencetest.Slow("application/json", `{"tags": ["1"]}`, silence.Limit/2))
		if len(tags) != 1 || err != nil {
			t.Errorf("%q, %v", tags, err)
		}
	})
}
