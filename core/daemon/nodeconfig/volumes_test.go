package nodeconfig_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/daemon/nodeconfig"
)

func TestReservedSources(t *testing.T) {
	const text = "volumes {\n  source \"/srv/shop/\" { services = [\"shop\", \"shop-*\"] }\n" +
		"  source \"engine:pg\" { services = [\"db\"] }\n}\n"
	c, err := nodeconfig.Load(write(t, map[string]string{"volumes.hcl": text}))
	if err != nil {
		t.Fatal(err)
	}
	if len(c.ReservedVolumes) != 2 || !slices.Equal(c.ReservedVolumes["/srv/shop"], []string{"shop", "shop-*"}) {
		t.Errorf("got %v", c.ReservedVolumes)
	}
	for _, mistake := range []struct{ from, to, want string }{
		{"/srv/shop/", "srv", "neither a full path"},
		{"engine:pg", "engine:*", "neither a full path"},
		{"engine:pg", "/srv/shop", "has two blocks"},
		{"shop-*", "*-shop", "not the name of a service"},
	} {
		_, err := nodeconfig.Load(write(t, map[string]string{
			"volumes.hcl": strings.Replace(text, mistake.from, mistake.to, 1),
		}))
		if err == nil || !strings.Contains(strings.Join(strings.Fields(err.Error()), " "), mistake.want) {
			t.Errorf("with %s: %v, want %q", mistake.to, err, mistake.want)
		}
	}
}

func TestComparisons(t *testing.T) {
	for text, isValid := range map[string]bool{
		`verify_every = "24h"`: true, `verify_every = "0s"`: false, `verify_every = "weekly"`: false,
		`verify_rate = "5MiB/s"`: true, `verify_rate = "5"`: false,
	} {
		c, err := nodeconfig.Load(write(t, map[string]string{"volumes.hcl": "volumes { " + text + " }"}))
		isRead := err == nil && (c.VerifyEvery.Hours() == 24 || c.VerifyRate == 5<<20)
		if (err == nil) != isValid || isRead != isValid {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestBandwidth(t *testing.T) {
	for text, want := range map[string]int64{"20MiB": 20 << 20, "20MiB/s": 20 << 20, "20": 0, "100Mbit": 0, "-1MiB": 0} {
		c, err := nodeconfig.Load(write(t, map[string]string{"volumes.hcl": `volumes { bandwidth = "` + text + `" }`}))
		if (err != nil) != (want == 0) || err == nil && c.VolumeBandwidth != want {
			t.Errorf("%s: %v, want %d", text, err, want)
		}
	}
}
