package driverhost

import (
	"testing"

	"github.com/instarhq/instar/sdk"
)

func TestLoopbackOfSharedBalancer(t *testing.T) {
	balancer := &sdk.Description{Kind: sdk.KindTraffic, Scope: sdk.ScopeCluster}
	says := func(value string) sdk.Health {
		return sdk.Health{Attributes: map[string]string{sdk.ReachesLoopback: value}}
	}
	for config, isLocal := range map[string]bool{
		`{"api":"http://127.0.0.1:2019"}`: true, `{"api":"localhost:9000"}`: true, `{"api":"http://[::1]/"}`: true,
		`{"api":"/run/balancer.sock"}`: true, `{"api":"http://192.0.2.127:2019"}`: false, `{"region":"north"}`: false,
		`{"api":"https://localhost.example"}`: false,
	} {
		reaches := func(h sdk.Health) bool { return whyNoLoopback(balancer, h, []byte(config)) == "" }
		if reaches(sdk.Health{}) != isLocal {
			t.Errorf("%s: want %t from a driver that does not tell", config, isLocal)
		}
		if !reaches(says("true")) || reaches(says("false")) {
			t.Errorf("%s: the word of the driver does not count", config)
		}
	}
}
