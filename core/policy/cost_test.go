package policy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func ports(n int) *input {
	spec := &core.Spec{
		Compute: core.Compute{Driver: "docker", Config: []byte(`{"user":"1000"}`)}, Env: map[string]string{"A": "a"},
	}
	for i := range n {
		spec.Ports = append(spec.Ports, core.Port{Name: fmt.Sprintf("p%d", i), Number: i + 1})
	}
	q := &Question{
		Now: time.Unix(1e9, 0), Change: &Change{Verb: "apply"},
		Services: []Service{{Name: "web", Declared: State{Count: 2, Spec: spec}}},
	}
	return newInputs(q)[0]
}

// TestPlainConditions checks that conditions without counted cost are cheap, and have the same result as with counting.
func TestPlainConditions(t *testing.T) {
	const loop = "service.ports.all(p, p.number > 0)"
	for condition, want := range map[string]bool{
		"service.name == 'web' && service.count in [1, 2]": true,
		loop: true,
		loop + " && service.env.exists(e, e.name.startsWith('B'))":  true,
		"previous == null || previous.count > 1":                    true,
		"previous.count > 1":                                        true,
		"service.compute.config.user != 'root'":                     true,
		"service.compute.config.usr != 'root'":                      true,
		"size(service.ports) > 1":                                   true,
		"service.ports.all(p, service.ports.all(q, p.number > 0))":  false, // as long as the square
		"service.ports.all(p, service.name.contains(p.name))":       false,
		"service.ports.map(p, p.name).exists(n, n == 'p1')":         false,
		"service.ports.all(p, p in service.ports)":                  false,
		"service.ports == service.ports":                            false,
		"(service.name + service.name).startsWith('web')":           false,
		"service.name.matches('^w.*')":                              false,
		"service.name.split('e').size() == 2":                       false,
		strings.TrimSuffix(strings.Repeat(loop+" && ", 15), " && "): false, // plain, and too long
		"[1, 2].all(a, a > 0)":                                      false,
	} {
		c, faults := compile(condition)
		if faults != nil {
			t.Errorf("%s: %+v", condition, faults)
			continue
		}
		if (c.quick != nil) != want {
			t.Errorf("%s: evaluated without a count: %v, want %v", condition, c.quick != nil, want)
		}
		for _, n := range []int{0, 1, 7} {
			i := ports(n)
			quick, quickErr := c.holds(i)
			i.isSmall = false
			counted, countedErr := c.holds(i)
			if quick != counted || fmt.Sprint(quickErr) != fmt.Sprint(countedErr) {
				t.Errorf("%s with %d ports: %v (%v), with a count %v (%v)", condition, n, quick, quickErr, counted, countedErr)
			}
		}
	}
	if i := ports(maxPlainElements + 1); i.isSmall {
		t.Error("an expression about long lists is evaluated without a cost")
	}
}

// TestCostlyConditionsEnd: they have no result, in bounded time and memory.
func TestCostlyConditionsEnd(t *testing.T) {
	i := ports(300)
	double := "[service.name + service.name]"
	for range 40 {
		double += ".map(s, s + s)"
	}
	lists := "[[1, 2]]"
	for range 40 {
		lists += ".map(l, l + l)"
	}
	for _, condition := range []string{
		"service.ports.all(a, service.ports.all(b, service.ports.all(c, a.number + b.number + c.number > 0)))",
		double + ".size() == 1",
		lists + ".all(l, l.size() > 0)",
		lists + "[0].exists(n, n == 3)",
	} {
		c, faults := compile(condition)
		if faults != nil {
			continue // refused when it is read: as good
		}
		if is, err := c.holds(i); err == nil {
			t.Errorf("%.60s…: %v without an error", condition, is)
		}
	}
}
