package rollout_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// named is a service that another one has a name for, before its first instance runs.
func named(t *testing.T, spec *core.Spec) *world {
	t.Helper()
	w := called()
	w.targets = append(w.targets, newWorld().targets...)
	w.link.Named = true
	w.specs[1], w.specs[2] = spec, spec
	must(t, w.apply(1, 1))

	main := rollout.LinkRoutes("web", spec, w.link)[0]
	w.routes[main.Name] = core.Route{Format: core.Format, Name: main.Name, Service: "web", Generation: 1, Spec: main}
	w.plan(99)
	return w
}

func earlySpec() *core.Spec {
	spec := specOf("web")
	spec.Ports = []core.Port{{Name: "http", Number: 80, Early: true}}
	return spec
}

func TestI1OnlyLinksLeadToEarlyPorts(t *testing.T) {
	w := named(t, earlySpec())
	want := func(when, pools string) {
		t.Helper()
		w.plan(99)
		for _, link := range []string{"service.web", "service.web:80"} {
			if got := w.pools(link); got != pools {
				t.Errorf("%s, %s is %s, want %s", when, link, got, pools)
			}
		}
	}

	w.runs("web-0001")
	want("at the first start", "1:100[01]")
	want("at the next plan", "1:100[01]")
	if w.endpoints() > 0 || len(w.instances) != 1 {
		t.Errorf("the route is %s, with %d instances", w.pools("web"), len(w.instances))
	}
	wantEnd(t, w, 1, 1)

	w.ends("web-0001", core.InstanceFailed)
	w.plan(99)
	w.now = w.now.Add(time.Minute)
	w.plan(99)
	w.runs("web-0002")
	want("after a crash", "1:100[02]")
	want("at the next plan", "1:100[02]")
	if w.endpoints() > 0 {
		t.Errorf("after a crash the route is %s", w.pools("web"))
	}
	wantEnd(t, w, 1, 1)

	must(t, w.apply(2, 1))
	w.plan(99)
	w.runs("web-0003")
	want("while the old revision serves", "1:100[02]")
	wantEnd(t, w, 2, 1)
}

func TestWorkerWithANameDoesNotStayWarm(t *testing.T) {
	spec := specOf()
	spec.Project, spec.Ports, spec.Health = "shop", nil, nil
	w := named(t, spec)
	wantEnd(t, w, 1, 1)

	must(t, w.apply(2, 1))
	w.settle(time.Minute)
	link, exists := w.routes["service.web"]
	if !exists || link.Removed || len(w.live(1)) > 0 {
		t.Errorf("the link is %+v, and revision 1 has %v", link, w.live(1))
	}
}
