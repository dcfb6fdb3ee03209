package proxy_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/proxy"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/sdktest/mutant"
)

// newDriver makes a driver for a state directory; it is closed after the test.
func newDriver(t sdktest.T, dir string) *proxy.Driver {
	t.Helper()
	d := proxy.New(proxy.WithExit(func() {}), proxy.WithLogger(hclog.NewNullLogger()))
	if err := d.Configure(t.Context(), configure(dir)); err != nil {
		t.Fatalf("Configure: %v", err)
	}
	t.Cleanup(func() { shut(t, d) })
	return d
}

func configure(dir string) sdk.ConfigureRequest {
	return sdk.ConfigureRequest{Target: "local", Node: "n1", Cluster: "c1", Generation: 1, StateDir: dir}
}

// shut closes a driver without waiting for connections.
func shut(t sdktest.T, d *proxy.Driver) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	if err := d.Close(ctx); err != nil {
		t.Errorf("Close: %v", err)
	}
}

func fixture(t sdktest.T, wrap func(sdktest.T, sdk.Traffic) sdk.Traffic) sdktest.TrafficFixture {
	dir := t.TempDir()
	d := newDriver(t, dir)
	return sdktest.TrafficFixture{
		Driver: wrap(t, d), Configure: configure(dir), DataPlane: true,
		Unconfigured: func(t sdktest.T) sdk.Traffic {
			shut(t, d)
			d = proxy.New(proxy.WithExit(func() {}), proxy.WithLogger(hclog.NewNullLogger()))
			last := d
			t.Cleanup(func() { shut(t, last) })
			return wrap(t, d)
		},
		Reopen: func(t sdktest.T) sdk.Traffic {
			shut(t, d)
			d = newDriver(t, dir)
			return wrap(t, d)
		},
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	t.Run("in process", func(t *testing.T) {
		sdktest.Traffic(t, func(t sdktest.T) sdktest.TrafficFixture {
			return fixture(t, func(_ sdktest.T, d sdk.Traffic) sdk.Traffic { return d })
		})
	})
	t.Run("over gRPC", func(t *testing.T) {
		sdktest.Traffic(t, func(t sdktest.T) sdktest.TrafficFixture {
			return fixture(t, sdktest.ServeTraffic)
		})
	})
}

func TestTheSuiteSeesEachField(t *testing.T) {
	soak.Only(t)
	mutant.Prove(t, "proxy", func(fault *mutant.Fault) []sdktest.Check {
		return sdktest.TrafficChecks(func(t sdktest.T) sdktest.TrafficFixture {
			f := fixture(t, func(t sdktest.T, d sdk.Traffic) sdk.Traffic { return mutant.Serve(t, fault, d) })
			fault.Hurry(&f.Harness, 2*time.Second)
			return f
		})
	})
}

// TestEndurance runs the checks that wait long, side by side.
func TestEndurance(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var group sync.WaitGroup
	defer group.Wait()
	for _, check := range sdktest.TrafficChecks(func(t sdktest.T) sdktest.TrafficFixture {
		f := fixture(t, func(_ sdktest.T, d sdk.Traffic) sdk.Traffic { return d })
		f.Endurance = 32 * time.Second
		return f
	}) {
		if slices.Contains([]string{"switch/whole-drain", "hold/default-timeout"}, check.Name) {
			group.Go(func() { t.Run(check.Name, func(t *testing.T) { check.Run(t) }) })
		}
	}
}
