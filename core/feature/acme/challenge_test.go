package acme

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// newState makes a state with routes of a service.
func newState(t *testing.T, routes ...core.RouteSpec) *state.State {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	if err := st.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		for _, r := range routes {
			state.Routes.Put(tx, r.Name, core.Route{Format: 1, Name: r.Name, Service: "web", Generation: 1, Spec: r})
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return st
}

// Challenge routes listen at port 80 of the host of a route's listener, or share the listeners of plain routes there.
func TestChallengeRoutes(t *testing.T) {
	managed := func(target, listen, host string) core.RouteSpec {
		return core.RouteSpec{
			Name: host, Driver: "proxy", Target: target, Listen: listen, Protocol: core.ProtocolHTTP, Host: host,
			TLS: &core.TLS{ACME: "ops@example.com"},
		}
	}
	plain := func(name, listen, host string) core.RouteSpec {
		return core.RouteSpec{Name: name, Driver: "proxy", Listen: listen, Protocol: core.ProtocolHTTP, Host: host}
	}
	for _, c := range []struct {
		what   string
		routes []core.RouteSpec
		listen string
		want   []string
	}{
		{
			"several hosts at one listener",
			[]core.RouteSpec{managed("", ":443", "a.example"), managed("", ":443", "b.example")},
			":80",
			[]string{"acme.proxy.:80"},
		},
		{
			"one address",
			[]core.RouteSpec{managed("", "192.0.2.1:443", "a.example")},
			":80",
			[]string{"acme.proxy.192.0.2.1:80"},
		},
		{"another port", []core.RouteSpec{managed("", ":443", "a.example")}, ":8080", []string{"acme.proxy.:8080"}},
		{
			"a fixed address",
			[]core.RouteSpec{managed("", ":443", "a.example")},
			"192.0.2.9:80",
			[]string{"acme.proxy.192.0.2.9:80"},
		},
		{
			"a target and all",
			[]core.RouteSpec{managed("edge", ":443", "a.example"), managed("", ":8443", "b.example")},
			":80",
			[]string{"acme.proxy.:80"},
		},
		{"one target", []core.RouteSpec{managed("edge", ":443", "a.example")}, ":80", []string{"acme.proxy.edge.:80"}},
		{
			what:   "beside the same host",
			routes: []core.RouteSpec{managed("", ":443", "a.example"), plain("to-https", ":80", "a.example")},
			listen: ":80",
			want:   []string{"acme.proxy.:80", "acme.proxy.:80.a.example"},
		},
		{
			"beside any host",
			[]core.RouteSpec{managed("", ":443", "a.example"), plain("to-https", ":80", "")},
			":80",
			[]string{"acme.proxy.:80"},
		},
		{
			what: "beside single addresses",
			routes: []core.RouteSpec{
				managed("", ":443", "a.example"), plain("one", "192.0.2.1:80", ""), plain("two", "192.0.2.2:80", ""),
			},
			listen: ":80",
			want:   []string{"acme.proxy.192.0.2.1:80", "acme.proxy.192.0.2.2:80"},
		},
		{
			"beside all addresses",
			[]core.RouteSpec{managed("", "192.0.2.1:443", "a.example"), plain("all", ":80", "")},
			":80",
			[]string{"acme.proxy.:80"},
		},
		{
			what:   "beside its wildcard",
			routes: []core.RouteSpec{managed("", ":443", "a.example"), plain("to-https", ":80", "*.example")},
			want:   []string{"acme.proxy.:80", "acme.proxy.:80.a.example"},
		},
		{"by DNS", []core.RouteSpec{managed("", ":443", "*.a.example")}, ":80", nil},
		{"none is needed", []core.RouteSpec{plain("all", ":80", "")}, ":80", nil},
	} {
		view := newState(t, c.routes...).View()
		got := planChallengeRoutes(view, state.ManagedRoutes(view), &Authority{Listen: c.listen})
		if names := slices.Sorted(maps.Keys(got)); !slices.Equal(names, c.want) {
			t.Errorf("%s: %q, want %q", c.what, names, c.want)
		}
	}
}

// A host has challenges of the type tls-alpn-01 at its own listener if they are configured and its traffic driver
// supports them.
func TestTLSChallengeRoutes(t *testing.T) {
	route := func(driver, host string) core.RouteSpec {
		return core.RouteSpec{
			Name: host, Driver: driver, Listen: ":443", Protocol: core.ProtocolHTTP, Host: host,
			TLS: &core.TLS{ACME: "ops@example.com"},
		}
	}
	st := newState(t, route("proxy", "a.example"), route("haproxy", "b.example"))
	if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		for name, capabilities := range map[string][]string{"proxy": {"tls", "tls-alpn-01"}, "haproxy": {"tls"}} {
			d := core.Driver{Format: 1, Node: "n1", Kind: core.DriverTraffic, Name: name, Capabilities: capabilities}
			state.Drivers.Put(tx, "n1/traffic/"+name, d)
		}
		state.Certificates.Put(tx, "a.example", core.HostCertificate{
			Format: 1, Host: "a.example", Challenges: map[string]string{"token": "token.key"},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	view := st.View()
	got := planChallengeRoutes(view, state.ManagedRoutes(view), &Authority{Challenge: "tls-alpn-01"})
	if names := slices.Sorted(maps.Keys(got)); !slices.Equal(names, []string{
		"acme.haproxy.:80", "acme.proxy.:443.a.example",
	}) {
		t.Fatalf("the routes are %v", names)
	}
	for name, want := range map[string]string{"acme.haproxy.:80": "", "acme.proxy.:443.a.example": "token.key"} {
		spec := got[name]
		if answer := findTLSAnswer(view, &spec); answer != want {
			t.Errorf("%s answers %q, want %q", name, answer, want)
		}
	}
}
