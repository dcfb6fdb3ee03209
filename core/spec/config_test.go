package spec_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

const configWithValues = `
config "site" {
  data = "listen ${port.http}; id ${instance.id}; password ${secret.db}; again ${port.http}; $${secret.other}"
}
config "unused" { data = false ? port.http : "$${HOME}" }
service "web" {
  compute "process" { command = ["./web"] }
  port "http" {}
  mount "config" {
    config = "site"
    path   = "a.conf"
    mode   = "0600"
  }
  mount "config" {
    config = "unused"
    path   = "b.conf"
  }
}`

func TestValuesInConfigs(t *testing.T) {
	set, err := spec.Admit(evaluate(t, configWithValues, spec.Options{}), testDrivers)
	if err != nil {
		t.Fatal(err)
	}
	web := set.Services[0].Spec
	if want := []string{"instance.id", "port.http", "secret.db"}; !slices.Equal(web.Mounts[0].Values, want) {
		t.Errorf("the mount has the values %q, want %q", web.Mounts[0].Values, want)
	}
	if want := []core.SecretPin{{Name: "db"}}; !slices.Equal(web.Secrets, want) {
		t.Errorf("the service uses the secrets %v, want %v", web.Secrets, want)
	}
	if got := string(set.Configs[1].Data); web.Mounts[1].HasPlaceholders() || got != "${HOME}" {
		t.Errorf("a config without values is %q in %+v", got, web.Mounts[1])
	}
}

// A client cannot hide a secret of a config from the checks of permissions.
func TestWrongValuesOfMount(t *testing.T) {
	set := evaluate(t, configWithValues, spec.Options{})
	set.Services[0].Spec.Mounts[0].Values, set.Services[0].Spec.Mounts[0].Mode = []string{"instance.id", "port.http"}, 0
	if _, err := spec.Admit(set, testDrivers); err == nil {
		t.Error("the server accepts it")
	}
}

func TestConfigNeedsItsPorts(t *testing.T) {
	set := evaluate(t, configWithValues, spec.Options{})
	set.Services[0].Spec.Ports[0].Name = "web"
	if _, err := spec.Admit(set, testDrivers); err == nil ||
		!strings.Contains(err.Error(), `The config "site" contains port.http`) {
		t.Errorf("a service without the port: %v", err)
	}
}
