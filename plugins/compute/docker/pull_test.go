package docker

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

const hangingEngine = "unix:///run/hanging.sock"

// targetAt returns a target whose engine is a peer.
func targetAt(t *testing.T, peer silencetest.Peer) *target {
	t.Helper()
	api, err := client.New(client.WithHost(hangingEngine), client.WithDialContext(peer.Dial),
		client.WithAPIVersion("1.44"))
	if err != nil {
		t.Fatal(err)
	}
	return &target{engine: engine{endpoint: endpoint{url: hangingEngine}, api: api}}
}

func TestSilentEngineIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "[") {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := targetAt(t, peer).engine.call(t.Context(), readTimeout, "list containers",
				func(ctx context.Context, api *client.Client) error {
					_, err := api.ContainerList(ctx, client.ContainerListOptions{})
					return err
				})
			if took := time.Since(began); sdk.CodeOf(err) != sdk.CodeUnavailable || took != readTimeout {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), hangingEngine) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// The driver cannot tell whether the engine hangs, or waits for the registry.
func TestSilentPullNamesTheRegistryAndTheEngine(t *testing.T) {
	ref, err := reference.ParseNormalizedNamed("registry.example/web:1")
	if err != nil {
		t.Fatal(err)
	}
	for name, peer := range silencetest.Hanging("application/json", `{"status": "Pulling fs layer", "id": "a"}`+"\n") {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := targetAt(t, peer).pull(t.Context(), ref, "web", nil)
			if took := time.Since(began); sdk.CodeOf(err) != sdk.CodeUnavailable || took != stalled {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "registry.example") || !strings.Contains(err.Error(), hangingEngine) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
