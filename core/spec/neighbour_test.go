package spec_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk"
)

// TestAddresses checks what is stored of references to other services, and what an instance gets.
func TestAddresses(t *testing.T) {
	set := evaluate(t, `
config "site" {
  data = <<-EOT
    proxy_pass ${service.api.url}/$${request_uri}; # not $${service.other.address}
  EOT
}
config "plain" { data = "$${service.other.address}" }
service "web" {
  compute "process" {
    command = ["./web", "-db", "postgres://${service.db.address}/shop", "$${service.other.address}"]
  }
  port "http" {}
  env = { SEARCH = service.search-2.url }
  mount "config" {
    config = "site"
    path   = "site.conf"
  }
  mount "config" {
    config = "plain"
    path   = "plain.conf"
  }
  task "migrate" {
    when    = "before_start"
    command = ["./migrate", service.queue.address]
  }
  allow_from = ["b", "a", "b"]
  depends_on = ["db"]
}
service "closed" {
  compute "process" { command = ["./closed"] }
  allow_from = []
}`, spec.Options{})
	web := set.Services[1].Spec
	if want := []core.Call{
		{Service: "api"}, {Service: "db"}, {Service: "queue"}, {Service: "search-2"},
	}; !slices.Equal(web.Calls, want) {
		t.Errorf("web calls %v, want %v", web.Calls, want)
	}
	if web.ServiceValues != nil || web.Mounts[1].ServiceValues != nil {
		t.Errorf("the digest differs from that of earlier versions: %+v", web)
	}
	if !slices.Equal(web.AllowFrom, []string{"a", "b"}) || !slices.Equal(web.DependsOn, []string{"db"}) {
		t.Errorf("allow_from %v, depends_on %v", web.AllowFrom, web.DependsOn)
	}
	if closed := set.Services[0].Spec.AllowFrom; closed == nil || len(closed) != 0 {
		t.Errorf("allow_from = [] is %#v, and not the same as none", closed)
	}
	if err := spec.Validate(set, testDrivers); err != nil {
		t.Errorf("a server refuses it: %v", err)
	}
	again, err := spec.Admit(set, testDrivers)
	if err != nil || !reflect.DeepEqual(again.Services[1].Spec.Calls, web.Calls) {
		t.Errorf("the server reads the calls %v, %v", again.Services[1].Spec.Calls, err)
	}

	address := func(service string) string { return service + ":1" }
	if got := core.ReplaceAddresses(web.Env["SEARCH"], address); got != "http://search-2:1" {
		t.Errorf("SEARCH = %q", got)
	}
	i := slices.IndexFunc(set.Configs, func(c core.Config) bool { return c.Name == "site" })
	got, err := sdk.Expand(core.ReplaceAddresses(string(set.Configs[i].Data), address), nil, "web-1")
	if want := "proxy_pass http://api:1/${request_uri}; # not ${service.other.address}\n"; err != nil || got != want {
		t.Errorf("the config is %q, %v; want %q", got, err, want)
	}
}

// TestWrongCallsOfMount checks that a client cannot name other services than a config has.
func TestWrongCallsOfMount(t *testing.T) {
	set := evaluate(t, `
config "site" { data = service.api.address }
service "web" {
  compute "process" { command = ["./web"] }
  mount "config" {
    config = "site"
    path   = "site.conf"
  }
}`, spec.Options{})
	set.Services[0].Spec.Mounts[0].Calls = []string{"db"}
	if _, err := spec.Admit(set, testDrivers); err == nil {
		t.Error("the server accepts it")
	}
}
