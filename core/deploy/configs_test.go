package deploy

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
)

// The driver of the test has only the capability "secrets".
func TestPortInConfigNeedsNumberOrCapability(t *testing.T) {
	for number, want := range map[int]core.Code{0: core.CodeUnsupported, 8080: ""} {
		o, set := secretive(t), declare("three")
		data := []byte("listen ${port.admin}")
		set.Configs = append(set.Configs, core.Config{Format: core.Format, Name: "admin", Digest: core.DigestBytes(data), Data: data})
		s := &set.Services[0].Spec
		s.Ports = append(s.Ports, core.Port{Name: "admin", Number: number})
		s.Mounts = append(s.Mounts, core.Mount{Config: "admin", Digest: core.DigestBytes(data), Path: "admin.conf", Values: []string{"port.admin"}})
		_, err := o.Plan(t.Context(), core.Meta{Principal: "local:ann", Verb: "service.apply"}, set)
		if want == "" && err != nil || want != "" && core.CodeOf(err) != want {
			t.Errorf("number %d: %v, want the code %q", number, err, want)
		}
	}
}

// A copy of an environment with a secret of its own must not get the password of the original through a config.
func TestCopyUsesOwnSecretInConfig(t *testing.T) {
	o := secretive(t)
	if _, err := o.SetSecret(t.Context(), core.Meta{Principal: "local:ann", Verb: "secret.set"}, "review-db", core.NewSecretValue{Value: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	c := copier{r: o.state.View(), asked: &core.EnvironmentCopy{As: "review"}}
	m, config := core.Mount{Values: []string{"secret.db", "secret.mail"}}, core.Config{Data: []byte("${secret.db} $${secret.db} ${secret.mail}")}
	c.useOwnSecrets(&m, &config)
	if want := "${secret.review-db} $${secret.db} ${secret.mail}"; string(config.Data) != want || !slices.Equal(m.Secrets(), []string{"mail", "review-db"}) {
		t.Errorf("the copy has %q with the secrets %q, want %q", config.Data, m.Secrets(), want)
	}
}
