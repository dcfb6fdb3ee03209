package policy_test

import (
	"testing"

	"github.com/instarhq/instar/core"
)

func TestConditionsSeeVolumesSecretsTasksAndCalls(t *testing.T) {
	s := web()
	s.Declared.Spec.Volumes = []core.VolumeSpec{{Name: "data", Path: "/data", Source: "/srv/web", ReadOnly: true}}
	s.Declared.Spec.Secrets = []core.SecretPin{{Name: "password"}}
	s.Declared.Spec.Tasks = []core.TaskSpec{{Name: "migrate", When: core.TaskBeforeStart, Command: []string{"./migrate"}}}
	s.Declared.Spec.Calls = []core.Call{{Service: "db"}}
	for _, condition := range []string{
		"service.volumes.exists(v, v.source == '/srv/' + service.name && v.read_only && !v.shared)",
		"service.secrets == ['password']",
		"service.tasks.exists(t, t.when == 'before_start' && t.command[0] == './migrate')",
		"'db' in service.calls",
	} {
		if v := ask(t, core.PolicySpec{Require: condition}, apply, s); v != nil {
			t.Errorf("%s: %+v", condition, v)
		}
		if v := ask(t, core.PolicySpec{Require: condition}, apply, web()); v == nil || v.Failure != "" {
			t.Errorf("%s, for a service without them: %+v", condition, v)
		}
	}
}
