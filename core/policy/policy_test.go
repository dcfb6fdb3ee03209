package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
)

var noon = time.Date(2026, 12, 23, 12, 0, 0, 0, time.UTC) // a Wednesday

// web is a service that keeps every built-in rule.
func web() policy.Service {
	return policy.Service{Name: "web", Declared: policy.State{Count: 3, Spec: &core.Spec{
		Artifact:  core.Artifact{Source: "registry.example/shop/web:1.4", Checksum: "sha256:" + strings.Repeat("a", 64)},
		Compute:   core.Compute{Driver: "docker", Config: []byte(`{"user":"1000:1000"}`)},
		Ports:     []core.Port{{Name: "http", Number: 8080}},
		Resources: core.Resources{CPU: 500, Memory: 256 << 20},
		Env:       map[string]string{"MODE": "production"},
		Health:    []core.HealthCheck{{Type: core.CheckHTTP, Port: "http", Path: "/healthz"}},
	}}}
}

func ask(t *testing.T, spec core.PolicySpec, change *policy.Change, s policy.Service) *core.PolicyVerdict {
	t.Helper()
	if spec.Level == "" {
		spec.Level = core.PolicyDenies
	}
	set := policy.Compile([]core.Policy{{Name: "p", Version: 2, Spec: spec}})
	verdicts := set.Evaluate(&policy.Question{Now: noon, Change: change, Services: []policy.Service{s}})
	switch len(verdicts) {
	case 0:
		return nil
	case 1:
		return &verdicts[0]
	}
	t.Fatalf("one policy and one service have the verdicts %+v", verdicts)
	return nil
}

var apply = &policy.Change{Verb: "apply", Principal: "token:ci", Role: core.AccessDeployer}

func TestConditions(t *testing.T) {
	for _, c := range []struct{ require, failure string }{
		{
			"service.artifact.registry == 'registry.example' && service.artifact.repository == 'shop/web' && " +
				"service.artifact.tag == '1.4'", "",
		},
		{"service.compute.config.user.startsWith('1000')", ""},
		{"!has(service.compute.config.networks)", ""},
		{"service.env.exists(e, e.name == 'MODE' && e.value == 'production')", ""},
		{"service.scale == null && previous == null", ""},
		{"previous.?count.orValue(0) < service.count", ""},
		{"service == service && service != previous", ""},
		{"change.principal == 'token:ci' && change.role != 'admin'", ""},
		{"now.getDayOfWeek('Europe/Berlin') == 3", ""},
		{"nodes.all(n, 'rack' in n.labels)", ""},
		{"previous.count > 1", "the service is null, so"},
		{"service.compute.config.usr == ''", `"usr" is not given: test it with has(…) before`},
		{"service.name.matches('^a*b*$') || [1, 2].map(i, 'aaaaaaaaaa').exists(s, s == 'b')", "not kept"},
		{
			"[1,2,3,4,5,6,7,8,9,10].all(a, [1,2,3,4,5,6,7,8,9,10].all(b, [1,2,3,4,5,6,7,8,9,10].all(c, " +
				"[1,2,3,4,5,6,7,8,9,10].all(d, [1,2,3,4,5,6,7,8,9,10].all(e, [1,2,3,4,5,6,7,8,9,10].all(f, " +
				"[1,2,3,4,5,6,7,8,9,10].all(g, true)))))))", "takes too long",
		},
	} {
		v := ask(t, core.PolicySpec{Require: c.require}, apply, web())
		switch {
		case c.failure == "" && v != nil:
			t.Errorf("%s: %+v", c.require, v)
		case c.failure == "not kept" && (v == nil || v.Failure != "" || !strings.Contains(v.Message, "it does not hold")):
			t.Errorf("%s: verdict %+v, want that it does not hold", c.require, v)
		case c.failure != "" && c.failure != "not kept" && (v == nil || !strings.Contains(v.Failure, c.failure)):
			t.Errorf("%s: verdict %+v, want the failure %q", c.require, v, c.failure)
		}
	}
}
