package prometheus

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"

	"github.com/instarhq/instar/plugins/metrics/evaluation"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentServerIsGivenUp(t *testing.T) {
	const address = "http://prometheus.example"
	for name, peer := range silencetest.Hanging("application/json", "{") {
		synctest.Test(t, func(t *testing.T) {
			client, err := api.NewClient(api.Config{Address: address, RoundTripper: &limitedTransport{next: peer.Transport()}})
			if err != nil {
				t.Fatal(err)
			}

			began := time.Now()
			_, err = server{url: address, api: v1.NewAPI(client)}.Evaluate(t.Context(), "up", evaluation.Range{})
			if took := time.Since(began); sdk.CodeOf(err) != sdk.CodeUnavailable || took != queryTime {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), address) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
