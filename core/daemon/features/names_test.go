package features_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

func (w *world) supportNames() {
	w.update("agent:n1", func(tx *state.Tx) {
		for id, driver := range state.Drivers.All(tx) {
			driver.Capabilities = append([]string{string(sdk.CapHosts)}, driver.Capabilities...)
			state.Drivers.Put(tx, id, driver)
		}
	})
}

func TestCallsThatCannotWorkAreRefused(t *testing.T) {
	named, two := map[string]string{"db": "db"}, []core.Port{{Name: "a", Number: 1}, {Name: "b"}}
	for want, c := range map[string]struct {
		names     map[string]string
		value     string
		ports     []core.Port
		allowFrom []string
	}{
		"no port with a number":  {names: named, ports: two[1:]},
		"allows calls only from": {names: named, ports: two, allowFrom: []string{}},
		"which does not exist":   {names: map[string]string{"db": "other"}, ports: two},
		"which of its 2 ports":   {names: named, value: "${service.db.address}", ports: two},
		`has no port "c"`:        {value: "${service.db.ports.c}", ports: two},
		"does not support names": {names: named, ports: two},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			if want != "does not support names" {
				w.supportNames()
			}
			web, db := calling("web", 1), calling("db", 1)
			web.Spec.Names, web.Spec.Env = c.names, map[string]string{"DB": c.value}
			db.Spec.Ports, db.Spec.AllowFrom, db.Spec.Routes, db.Spec.Health = c.ports, c.allowFrom, nil, nil
			_, err := w.ops.Plan(w.ctx, ann(), core.Set{Services: []core.Declared{web, db}})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the plan returns %v, want %q", err, want)
			}
		})
	}
}

// A copy calls its own services by the same names, and port links end with their callers.
func TestNamesInACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.supportNames()
		services := versions(1, 1, 1)
		services[0].Spec.Ports[0].CalledAt = 80
		services[2].Spec.Names = map[string]string{"api": "api"}
		services[2].Spec.Env = map[string]string{"PORT": "${service.search.ports.http}"}
		w.openMarket(services)
		_, err := w.ops.CopyEnvironment(w.ctx, ann(), "market", core.EnvironmentCopy{As: "review"})
		w.must(err)
		w.rest("review-web", 1, 1)
		copied, _ := state.Revisions.Get(w.state.View(), "review-web/1")
		got := fmt.Sprint(copied.Spec.Names, copied.Spec.ServiceValues, copied.Spec.Calls)
		if got != "map[api:review-api] [service.review-search.ports.http] [{review-api 1} {review-search 1}]" {
			t.Errorf("the copy has %s", got)
		}
		for _, link := range []string{"service.review-api.1:80", "service.review-search.1:ports.http"} {
			w.until(link+" has an endpoint", func(v *state.View) bool {
				route, _ := state.Routes.Get(v, link)
				return len(route.Pools) == 1 && len(route.Pools[0].Endpoints) == 1
			})
		}
		services[2] = versions(1, 1, 2)[2]
		w.apply(services...)
		w.until("the port links of the original are gone", func(v *state.View) bool {
			return state.Routes.Seq(v, "service.api:80")+state.Routes.Seq(v, "service.search.1:ports.http") == 0
		})
	})
}
