package spec_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/instarhq/instar/core/spec"
)

// A value that comes through locals gives the same set as one that is written in its place.
func TestPlaceholdersInLocals(t *testing.T) {
	const declaration = `
locals {
  password = secret.pw
  url      = "pg://app:${local.password}@${service.db.host}:${service.db.port}"
  app      = { count = 2, env = { URL = local.url, OWN = port.http, RAW = "$${HOME}" }, admin = service.db.ports.admin }
}
config "site" { data = %s }
service "web" {
  count = local.app.count
  compute "process" { command = ["./web", %s] }
  port "http" {}
  env   = %s
  names = { cache = "redis" }
  mount "config" {
    config = "site"
    path   = "site.conf"
  }
  mount "secret" {
    secret = %s
    path   = "pw"
  }
}`
	const url = `"pg://app:${secret.pw}@${service.db.host}:${service.db.port}"`
	got := evaluate(t, fmt.Sprintf(declaration, "local.url", "local.app.admin", "merge(local.app.env, {})",
		"local.password"), spec.Options{})
	want := evaluate(t, fmt.Sprintf(declaration, url, "service.db.ports.admin",
		`{ URL = `+url+`, OWN = port.http, RAW = "$${HOME}" }`, "secret.pw"), spec.Options{})
	if !reflect.DeepEqual(got, want) {
		t.Errorf("through locals: %+v\nwant: %+v", got, want)
	}
	admitted, err := spec.Admit(got, testDrivers)
	if err != nil {
		t.Fatal(err)
	}
	web := admitted.Services[0].Spec
	derived := fmt.Sprint(web.Calls, web.ServiceValues, len(web.Secrets))
	if derived != "[{db 0} {redis 0}] [service.db.host service.db.port service.db.ports.admin] 1" {
		t.Errorf("calls, values and secrets: %s", derived)
	}
}
