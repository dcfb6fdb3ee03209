package docker_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/system"

	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/sdk"
)

func TestLimitsThatDoNotHold(t *testing.T) {
	for _, c := range []struct {
		info system.Info
		want []string
	}{
		{system.Info{MemoryLimit: true, CPUCfsQuota: true}, nil},
		{system.Info{CPUCfsQuota: true}, []string{sdk.UnlimitedMemory}},
		{system.Info{}, []string{sdk.UnlimitedCPU, sdk.UnlimitedMemory}},
	} {
		if got := slices.Sorted(maps.Keys(docker.Unlimited(&c.info))); !slices.Equal(got, c.want) {
			t.Errorf("an engine with memory limits %t and quotas %t: %q, want %q",
				c.info.MemoryLimit, c.info.CPUCfsQuota, got, c.want)
		}
	}
}
