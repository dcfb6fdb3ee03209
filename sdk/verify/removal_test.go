package verify_test

import (
	"context"
	"regexp"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/verify"
)

// clinging is a driver whose RemoveTarget succeeds only once.
type clinging struct {
	fileTraffic
	removed bool
}

func (d *clinging) RemoveTarget(context.Context) error {
	if d.removed {
		return sdk.NotFound("the target is not there")
	}
	d.removed = true
	return nil
}

func TestTargetRemoval(t *testing.T) {
	t.Parallel()
	for driver, want := range map[string]sdktest.Status{
		"instar-traffic-file": sdktest.Passed, "instar-traffic-clinging": sdktest.Failed,
		"instar-metrics-noop": sdktest.Skipped,
	} {
		r, err := verify.Run(t.Context(), install(t, driver), verify.Options{
			Only: regexp.MustCompile("^process/target-removal$"),
		})
		if err != nil || len(r.Results) != 2 || r.Results[1].Status != want {
			t.Errorf("%s: %s, %v; want %s", driver, table(t, r), err, want)
		}
	}
}
