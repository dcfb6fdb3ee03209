package keepalived

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
)

// The tests that run keepalived are in e2e, which has separate networks for it.

func TestPenaltiesOrderTheNodes(t *testing.T) {
	now := time.Unix(100, 0)
	fittestFirst := []int{
		penalty(&vrrp.Settings{PreferUntil: 101}, true, now),
		penalty(&vrrp.Settings{PreferUntil: 101, Yield: true}, true, now),
		penalty(&vrrp.Settings{PreferUntil: 100}, true, now),
		penalty(&vrrp.Settings{Yield: true}, true, now),
		penalty(&vrrp.Settings{PreferUntil: 101, Outdated: true}, true, now),
		penalty(&vrrp.Settings{Yield: true, Outdated: true, Leaving: true}, true, now),
		penalty(&vrrp.Settings{PreferUntil: 101}, false, now),
		penalty(&vrrp.Settings{Yield: true, Outdated: true, Leaving: true}, false, now),
		200, // the priority
	}
	for i, next := range fittestFirst[1:] {
		if fittestFirst[i] >= next {
			t.Errorf("penalty %d of %v is not below the next", i, fittestFirst)
		}
	}
}

func TestSettingsEndWithTheirBoot(t *testing.T) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"": false, strings.TrimSpace(string(boot)): false, "another": true} {
		if isOfEarlierBoot(&vrrp.Settings{Boot: id}) != want {
			t.Errorf("boot %q: want %v", id, want)
		}
	}
}

func TestAMissingInterfaceAffectsOnlyItsAddress(t *testing.T) {
	ip := netip.MustParseAddr
	config, err := render([]vrrp.Address{
		{IP: ip("10.0.0.100"), Source: ip("10.0.0.1")}, {IP: ip("fd00::100"), Source: ip("fd00::1")},
	}, map[netip.Addr]string{ip("fd00::1"): "eth1"}, "penalty")
	if err == nil || strings.Contains(config, "10.0.0.100") || !strings.Contains(config, "fd00::100/128") {
		t.Errorf("error %v, configuration:\n%s", err, config)
	}
}

func TestProbesOfAListenerThatHangsAndCloses(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := netip.MustParseAddrPort(listener.Addr().String())
	if probe(t.Context(), vrrp.Probe{Address: address, HTTP: true}) == nil {
		t.Error("a proxy that does not answer passes")
	}
	if err := probe(t.Context(), vrrp.Probe{Address: address}); err != nil {
		t.Error(err)
	}
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	if probe(t.Context(), vrrp.Probe{Address: address}) == nil {
		t.Error("a closed port passes")
	}
}
