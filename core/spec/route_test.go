package spec_test

import (
	"reflect"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

func TestRouteBlockExpands(t *testing.T) {
	web := evaluate(t, `
service "web" {
  compute "process" { command = ["./web"] }
  port "http" {}
  health "tcp" {}
  route "web" {
    listen = ":8443"
    hosts  = ["*.bücher.example", "old.example", "Shop.example.", "shop.example"]
    tls {
      acme          = "ops@shop.example"
      redirect_from = ":8080"
    }
    redirect {
      host = "old.example"
      to   = "https://shop.example"
    }
  }
  route "admin" {
    listen = ":9000"
    allow  = ["192.0.2.7", "10.1.2.3/8"]
    basic_auth { secret = secret.users }
  }
  rollout {
    smoke { route = "web" }
  }
}`, spec.Options{}).Services[0].Spec
	plain := &core.Filters{HTTPSPort: 8443}
	want := map[string]*core.Filters{
		"admin": {
			Allow: []string{"10.0.0.0/8", "192.0.2.7/32"}, BasicAuth: &core.BasicAuth{Secret: "users", Realm: "Restricted"},
		},
		"web+*.xn--bcher-kva.example":       nil,
		"web+*.xn--bcher-kva.example+plain": plain,
		"web+old.example":                   {Redirects: []core.Redirect{{To: "https://shop.example", Status: 308}}},
		"web+old.example+plain":             plain,
		"web+shop.example":                  nil,
		"web+shop.example+plain":            plain,
	}
	got := map[string]*core.Filters{}
	for _, route := range web.Routes {
		got[route.Name] = route.Filters
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the routes are %+v, want %+v", got, want)
	}
	if web.Rollout.Smoke[0].Route != "web+shop.example" {
		t.Errorf("the smoke check goes through %s", web.Rollout.Smoke[0].Route)
	}
	if len(web.Secrets) != 1 || len(web.InstanceSecrets()) != 0 {
		t.Errorf("the revision pins %v, and its instances get %v", web.Secrets, web.InstanceSecrets())
	}
}
