package core

import (
	"maps"
	"slices"
	"testing"
)

func TestLimitsNotKept(t *testing.T) {
	target := func(name string, unlimited Unlimited) Node {
		return Node{Targets: []Target{
			{Kind: DriverTraffic, Driver: "process", Name: name, Unlimited: Unlimited{Memory: "of no interest"}},
			{Kind: DriverCompute, Driver: "process", Name: name, Unlimited: unlimited},
		}}
	}
	none := Unlimited{CPU: "no cpu group", Memory: "no memory group"}
	nodes := map[string]Node{
		"n1": target("local", Unlimited{}), "n2": target("local", none), "n3": target("local", none),
		"n4": target("other", Unlimited{CPU: "no cpu group"}),
	}
	for name, c := range map[string]struct {
		limits Resources
		driver string
		target string
		want   []string
	}{
		"no limits":      {driver: "process"},
		"another driver": {limits: Resources{Memory: 1}, driver: "docker"},
		"memory": {
			limits: Resources{Memory: 1}, driver: "process",
			want: []string{"on n2, n3 the memory limit is not enforced: no memory group"},
		},
		"cpu at a target": {
			limits: Resources{CPU: 1}, driver: "process", target: "other",
			want: []string{"on n4 the cpu limit is not enforced: no cpu group"},
		},
	} {
		spec := Spec{Resources: c.limits, Compute: Compute{Driver: c.driver, Target: c.target}}
		if got := LimitsNotKept(&spec, maps.All(nodes)); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
