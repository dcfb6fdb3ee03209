package server_test

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon/apitest"
	"github.com/instarhq/instar/core/state"
)

// teams is an API with the services blog and bank. Each has an object of most kinds, with its name in it.
type teams struct {
	*apitest.Fixture
	t *testing.T
}

func newTeams(t *testing.T) teams {
	t.Helper()
	f := teams{apitest.New(t), t}
	f.Put(t, func(tx *state.Tx) {
		state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1"})
		state.Policies.Put(tx, "few", core.Policy{Format: 1, Name: "few", Version: 1})
	})
	for _, service := range []string{"blog", "bank"} {
		f.Put(t, func(tx *state.Tx) { putService(tx, service) })
		f.Put(t, func(tx *state.Tx) { putFeatures(tx, service) })
	}
	return f
}

func putService(tx *state.Tx, name string) {
	digest, instance := core.DigestBytes([]byte(name)), name+"-a"
	spec := core.Spec{
		Compute: core.Compute{Driver: "process"}, Artifact: core.Artifact{Source: name + ".tar", Digest: digest},
		Mounts: []core.Mount{{Config: name, Digest: digest}}, Tasks: []core.TaskSpec{{Name: "x"}},
		Secrets: []core.SecretPin{{Name: name, Number: 1}},
	}
	state.Services.Put(tx, name, core.Service{
		Format: 1, Name: name, Count: 1, Revision: 1, Active: 1, Revisions: 1, Rollouts: 1,
	})
	state.Revisions.Put(tx, name+"/1", core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
	state.Configs.Put(tx, core.ConfigID(name, digest), core.Config{
		Format: 1, Name: name, Digest: digest, Data: []byte(name),
	})
	state.Rollouts.Put(tx, name+"/1", core.Rollout{
		Format: 1, Service: name, Number: 1, To: 1, Phase: core.RolloutSucceeded,
	})
	state.Instances.Put(tx, instance, core.Instance{
		Format: 1, ID: instance, Service: name, Revision: 1, Node: "n1", Desired: core.DesiredRun,
	})
	state.InstanceStatuses.Put(tx, instance, core.InstanceStatus{
		Format: 1, ID: instance, Service: name, Node: "n1", Phase: core.InstanceRunning,
		Drift: &core.Drift{Message: "a file has changed"},
	})
	route := core.RouteSpec{Name: name, Host: name + ".example", TLS: &core.TLS{ACME: "ops@example.com"}}
	state.Routes.Put(tx, name, core.Route{Format: 1, Name: name, Service: name, Spec: route})
	state.RouteStatuses.Put(tx, name+"@n1/local", core.RouteStatus{Format: 1, Route: name, Node: "n1", Target: "local"})
}

func putFeatures(tx *state.Tx, name string) {
	until := time.Now().Add(time.Hour)
	state.Secrets.Put(tx, name, core.Secret{Format: 1, Name: name, Services: []string{name}, Value: 2, Values: 2})
	state.Certificates.Put(tx, name+".example", core.HostCertificate{Format: 1, Host: name + ".example"})
	state.Environments.Put(tx, name, core.Environment{Format: 1, Name: name, Services: []string{name}})
	state.TaskRuns.Put(tx, name+"/x/x", core.TaskRun{
		Format: 1, Service: name, Task: "x", Run: "x", State: core.TaskWaiting,
	})
	state.Volumes.Put(tx, name+"/x", core.Volume{Format: 1, Service: name, Name: "x", Node: "n1", Number: 1})
	state.VolumeSnapshots.Put(tx, name+"/x", core.VolumeSnapshot{Format: 1, Service: name, Name: "x"})
	state.Scalings.Put(tx, name, core.Scaling{Format: 1, Service: name})
	state.Patchings.Put(tx, name, core.Patching{Format: 1, Service: name})
	state.Patches.Put(tx, name, core.Patch{
		Format: 1, ID: name, State: core.PatchPlanned, Steps: []core.PatchStep{{Service: name}},
	})
	state.Violations.Put(tx, core.ViolationID("few", name), core.PolicyViolation{Format: 1, Policy: "few", Service: name})
	state.Exceptions.Put(tx, name, core.PolicyException{Format: 1, ID: name, Policy: "few", Service: name, Until: until})
	state.Triages.Put(tx, name, core.Triage{
		Format: 1, Vulnerability: "CVE-1", Service: name, Status: core.TriageAccepted, Until: until,
	})
	state.Checkpoints.Put(tx, name, core.Checkpoint{Format: 1, Name: name})
	state.Sources.Put(tx, name, core.Source{Format: 1, Name: name})
}

// token creates a token with all permissions.
func (f teams) token(name string, role core.AccessRole, limitReads bool, services ...string) string {
	f.t.Helper()
	made, err := f.CreateToken(f.t.Context(), client.Write{}, client.NewToken{
		Name: name, Role: role, Services: services, LimitReads: limitReads,
		Permissions: []core.Permission{core.PermissionExceptions, core.PermissionTriage, core.PermissionSessions},
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return made.Text
}

func (f teams) request(token, method, path, body string) *http.Response {
	f.t.Helper()
	req, err := http.NewRequestWithContext(f.t.Context(), method, f.URL+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	req.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Instar-Reason": {"a test"},
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		f.t.Fatal(err)
	}
	return resp
}

// send returns the status and the body of an answer. A refusal has the status 403, also after too many of them.
func (f teams) send(token, method, path, body string) (int, string) {
	f.t.Helper()
	resp := f.request(token, method, path, body)
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		f.t.Fatal(err)
	}
	if resp.StatusCode == http.StatusTooManyRequests {
		return http.StatusForbidden, string(data)
	}
	return resp.StatusCode, string(data)
}

// pathFor fills the parameters of a path with the objects of a service.
func pathFor(path, service string) string {
	values := map[string]string{
		"{number}": "1", "{instance}": service + "-a", "{host}": service + ".example", "{node}": "n1", "{policy}": "few",
		"{id}": core.ConfigID(service, core.DigestBytes([]byte(service))), "{vulnerability}": "CVE-1",
		"{task}": "x", "{run}": "x", "{volume}": "x", "{snapshot}": "x",
	}
	return regexp.MustCompile(`\{\w+\}`).ReplaceAllStringFunc(path, func(parameter string) string {
		if value, ok := values[parameter]; ok {
			return value
		}
		return service
	})
}

// I12: no operation lets a limited token change the service of another team.
func TestLimitedTokensChangeOnlyTheirServices(t *testing.T) {
	f := newTeams(t)
	bodies := map[string]string{
		"find-hostnames":  set(t, nil, "bank"),
		"describe-images": set(t, nil, "bank"), "delete-services": `{"services":["bank"]}`,
		"plan": set(t, nil, "bank"), "apply": set(t, nil, "bank"), "rebalance": `{"services":["bank"]}`,
		"start-patch": `{"services":["bank"]}`,
		"set-secret":  `{"value":"eA=="}`, "except-policy": `{"policy":"few","service":"bank","for":"1h"}`,
		"triage": `{"vulnerability":"CVE-1","status":"not_affected"}`, "copy-environment": `{"as":"blog-x"}`,
	}
	tokens := map[string]string{
		"deployer":         f.token("a", core.AccessDeployer, false, "blog*"),
		"limited deployer": f.token("b", core.AccessDeployer, true, "blog*"),
		"limited viewer":   f.token("c", core.AccessViewer, true, "blog*"),
	}
	before := f.Store.Seq()
	for id, where := range operations(t) {
		if allows(id, core.AccessAuditor) {
			continue // it only reads
		}
		method, path, _ := strings.Cut(where, " ")
		for who, token := range tokens {
			if who == "deployer" && strings.Contains(path, "{environment}") {
				continue // depends on what changes: core/deploy tests it
			}
			if status, body := f.send(token, strings.ToUpper(method), pathFor(path, "bank"),
				bodies[id]); status != http.StatusForbidden {
				t.Errorf("%s, %s: status %d, %s", who, id, status, body)
			}
		}
	}
	if calls, _ := f.Ops.Calls(); len(calls) > 0 || f.Store.Seq() != before {
		t.Errorf("the calls are %v, and %d records were written", calls, f.Store.Seq()-before)
	}
}
