package agent

import (
	"reflect"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

func TestConfigsAreCompleted(t *testing.T) {
	const password = "${port.fixed} $${x} $" // no part of a secret is a placeholder or an escape
	for name, c := range map[string]struct {
		mount core.Mount
		text  string
		want  sdk.Mount
	}{
		"plain": {core.Mount{}, "${port.fixed} $${x}", sdk.Mount{Data: []byte("${port.fixed} $${x}")}},
		"address": {
			core.Mount{Calls: []string{"db"}},
			"${service.db.address} $${x}",
			sdk.Mount{Data: []byte("127.0.0.1:5 ${x}")},
		},
		"port with a number": {
			core.Mount{Values: []string{"instance.id", "port.fixed"}},
			"${instance.id} ${port.fixed} $${x}",
			sdk.Mount{Data: []byte("web-1 8080 ${x}")},
		},
		"secret": {
			core.Mount{Calls: []string{"db"}, Values: []string{"port.fixed", "secret.db"}},
			"${secret.db}${port.fixed} ${service.db.address} $${x}",
			sdk.Mount{Data: []byte(password + "8080 127.0.0.1:5 ${x}"), Secret: true},
		},
		"port that the driver chooses": {
			core.Mount{Calls: []string{"db"}, Values: []string{"port.free", "secret.db"}},
			"${secret.db}${port.free} ${service.db.address} $${x}",
			sdk.Mount{Data: []byte("${secret.db}${port.free} 127.0.0.1:5 $${x}"), Secret: true, Expand: true},
		},
	} {
		declared := core.Spec{
			Ports: []core.Port{{Name: "fixed", Number: 8080}, {Name: "free"}}, Mounts: []core.Mount{c.mount},
		}
		spec := sdk.InstanceSpec{
			ID: "web-1", Mounts: []sdk.Mount{{Data: []byte(c.text)}}, Secrets: map[string][]byte{"db": []byte(password)},
		}
		address := func(core.ServiceValue) string { return "127.0.0.1:5" }
		err := fillAddresses(&spec, declared.Mounts, address)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := fillConfigs(&spec, &declared); err != nil || !reflect.DeepEqual(spec.Mounts[0], c.want) {
			got := spec.Mounts[0]
			t.Errorf("%s: %q, secret %t, expand %t, %v; want %q", name, got.Data, got.Secret, got.Expand, err, c.want.Data)
		}
	}
}
