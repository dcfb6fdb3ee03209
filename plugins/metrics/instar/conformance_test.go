package instar

import (
	"context"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

func request(t sdktest.T) sdk.ConfigureRequest {
	return sdk.ConfigureRequest{Target: "local", Node: "n1", Cluster: "c1", Generation: 1, StateDir: t.TempDir()}
}

// configured returns a configured driver, and closes it after the test.
func configured(t sdktest.T, req sdk.ConfigureRequest, now func() time.Time) *Driver {
	t.Helper()
	d := New()
	d.now = now
	if err := d.Configure(t.Context(), req); err != nil {
		t.Fatalf("Configure: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Close(context.Background()); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return d
}

// metric returns a series with one sample every ten seconds, the last one at the given time.
func metric(name string, value float64, last time.Time, count int) sdk.Series {
	s := sdk.Series{Labels: map[string]string{sdk.LabelName: name, "instance": "web-1"}}
	for n := count - 1; n >= 0; n-- {
		s.Samples = append(s.Samples, sdk.Sample{At: last.Add(-time.Duration(n) * 10 * time.Second), Value: value})
	}
	return s
}

func TestConformance(t *testing.T) {
	t.Parallel()
	sdktest.Metrics(t, func(t sdktest.T) sdktest.MetricsFixture {
		req, now, want := request(t), time.Now().UTC().Truncate(time.Second), 4.5
		d := configured(t, req, time.Now)
		if err := d.Write(t.Context(),
			[]sdk.Series{metric("load", want, now, 12), metric("old", 1, now.Add(-20*time.Minute), 3)}); err != nil {
			t.Fatalf("Write: %v", err)
		}
		return sdktest.MetricsFixture{
			Driver: sdktest.ServeMetrics(t, d), Configure: req, Want: &want, Stale: "old", Empty: "load > 5", Invalid: "sum(",
			Query: sdk.Query{
				Text: "sum by (instance) (load)", At: now, Window: time.Minute, Step: 10 * time.Second, InstanceLabel: "instance",
			},
			Unconfigured: func(t sdktest.T) sdk.Metrics { return sdktest.ServeMetrics(t, New()) },
		}
	})
}
