package kubernetes_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/kubernetes/compute"
	"github.com/instarhq/instar/sdk"
)

// space is a compute driver with a namespace of its own.
type space struct {
	*testing.T
	*rig[*compute.Driver]
	name string
}

func newSpace(t *testing.T, more string) *space {
	needCluster(t)
	s := &space{T: t, name: newName()}
	s.rig = newRig(t, compute.New, fmt.Sprintf(`, "namespace": %q%s`, s.name, more))
	s.kubectl("create namespace " + s.name)
	s.kubectl("create rolebinding instar --clusterrole instar --serviceaccount instar:instar")
	await(t, "Healthy:true", s.health)
	return s
}

func (s *space) kubectl(args string, input ...string) string {
	s.Helper()
	return kubectl(s.T, "-n "+s.name+" "+args, input...)
}

func (s *space) health() (text string) {
	_ = s.driver.Probe(s.Context(), func(h sdk.Health) error { text = fmt.Sprintf("%+v", h); return io.EOF })
	return text
}

func (s *space) spec(config json.RawMessage) sdk.InstanceSpec {
	artifact, err := s.driver.Resolve(s.Context(), sdk.Artifact{Source: image})
	failOn(s.T, err)
	return sdk.InstanceSpec{
		ID: newName(), Cluster: s.request.Cluster, Service: "shop", Revision: 1, Artifact: artifact, Config: config,
	}
}

func (s *space) try(spec sdk.InstanceSpec) error {
	_, err := s.driver.Create(s.Context(), spec)
	return err
}

// create repeats Create as the daemon does.
func (s *space) create(spec sdk.InstanceSpec) string {
	s.Helper()
	await(s.T, "<nil>", func() string {
		err := s.try(spec)
		if sdk.CodeOf(err) != sdk.CodeUnavailable {
			failOn(s.T, err)
		}
		return fmt.Sprint(err)
	})
	return spec.ID
}

func (s *space) awaitState(id, text string) {
	s.Helper()
	await(s.T, text, func() string {
		i, err := s.driver.Inspect(s.Context(), id)
		return fmt.Sprintf("%s %s %+v %+v %v", i.State, i.Fingerprint, i.Drift, i.Exit, err)
	})
}

func (s *space) awaitLog(id, text string) {
	s.Helper()
	await(s.T, text, func() (all string) {
		failOn(s.T, s.driver.Logs(s.Context(), id, sdk.LogOptions{},
			func(l sdk.LogLine) error { all += l.Text + "\n"; return nil }))
		return all
	})
}

func (s *space) wantEmpty() {
	s.Helper()
	if left := s.kubectl("get pods,secrets,instances -o name"); left != "" {
		s.Errorf("left behind: %s", left)
	}
}

// TestDrain runs alone, because it cordons the node.
func TestDrain(t *testing.T) {
	s := newSpace(t, "")
	spec := s.spec(script(idle))
	s.create(spec)
	pods := "instar.cluster=" + spec.Cluster
	s.kubectl("create pdb shop --max-unavailable 0 --selector " + pods)
	await(t, "1 1", func() string {
		return s.kubectl("get pdb shop -o jsonpath={.status['expectedPods','currentHealthy']}")
	})
	eviction := `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "` + spec.ID + `"}}`
	if out, _ := tryKubectl("create -f - --raw /api/v1/namespaces/"+s.name+"/pods/"+spec.ID+"/eviction",
		eviction); !strings.Contains(out, "disruption budget") {
		t.Errorf("the budget did not refuse an eviction: %s", out)
	}
	defer func() {
		s.kubectl("uncordon node")
		s.create(s.spec(script("exit"))) // the scheduler uses the node again
	}()
	s.kubectl(`patch pdb shop -p {"spec":{"maxUnavailable":1}}`)
	s.kubectl("cordon node")
	s.awaitState(spec.ID, "node is cordoned")
	await(t, "unschedulable", func() string { return s.kubectl("get node node -o jsonpath={.spec.taints}") })
	s.kubectl("drain node --timeout 3m --pod-selector " + pods)
	s.request.StateDir = t.TempDir() // another node has got the lease
	s.reopen(t)
	s.create(spec)
	s.awaitState(spec.ID, "Message:its Pod was deleted or evicted")
	failOn(t, s.driver.Destroy(t.Context(), spec.ID, 0))
	s.wantEmpty()
}

func TestQuota(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	s.kubectl("create quota room --hard limits.memory=256Mi,requests.cpu=1500m")
	await(t, "Capacity:{CPU:1500 Memory:268435456}", s.health)
	await(t, "memory", func() string { return s.kubectl("get quota room -o jsonpath={.status.used}") })
	first, second := s.spec(script(idle)), s.spec(script(idle))
	wantError(t, s.try(first), sdk.CodeInvalidConfig, "must specify limits.memory")
	s.wantEmpty()
	first.Resources = sdk.Resources{CPU: 300, Memory: 200 << 20}
	second.Resources = first.Resources
	s.create(first)
	wantError(t, s.try(second), sdk.CodeUnavailable, "exceeded quota")
	failOn(t, s.driver.Destroy(t.Context(), first.ID, 0))
	s.kubectl(`patch quota room -p {"spec":{"hard":{"limits.memory":"1Gi"}}}`)
	s.create(second)
}

func TestLimits(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	spec := s.spec(script("cd /sys/fs/cgroup; cat memory.max cpu.max memory/memory.limit_in_bytes " +
		"cpu/cpu.cfs_quota_us 2>/dev/null; x=x; while [ $${#x} -lt 200000000 ]; do x=$x$x; done"))
	spec.Resources = sdk.Resources{CPU: 500, Memory: 64 << 20}
	s.awaitLog(s.create(spec), "67108864\n50000")
	s.awaitState(spec.ID, "Code:137")
}

func TestRestrictedNamespace(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	s.kubectl("label namespace " + s.name + " pod-security.kubernetes.io/enforce=restricted")
	await(t, "violates PodSecurity", func() string {
		out, _ := tryKubectl("run probe --image x --dry-run=server -n "+s.name, "")
		return out
	})
	wantError(t, s.try(s.spec(script(idle))), sdk.CodeInvalidConfig, "violates PodSecurity")
	spec := s.spec(script(
		`printf '%070000d\n'; cat /bin/key /bin/empty >/tmp/key; echo "$B" '$(A) $$' $(cat /tmp/key) $KEY >&2; `+idle,
		`, "user": 1000, "group": 1000, "cap_drop": ["ALL"], "read_only": true, "scratch": ["/tmp"], "tolerations": `+
			`["a", "b=c:NoSchedule"]`))
	spec.Env, spec.Secrets = map[string]string{
		"A": "a", "B": "$(A)$$", "KEY": "${secret.key}",
	}, map[string][]byte{"key": []byte("hidden")}
	spec.Mounts = []sdk.Mount{{Path: "bin/key", Data: []byte("hidden"), Secret: true}, {Path: "bin/empty"}}
	s.awaitLog(s.create(spec), "$(A)$$ $(A) $$ hidden hidden\n")
	if out := s.kubectl("get pods,instances -o yaml"); strings.Contains(out, "hidden") {
		t.Errorf("a secret is readable:\n%s", out)
	}
	failOn(t, s.driver.Destroy(t.Context(), spec.ID, 0))
	s.wantEmpty()
}

func TestClaim(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	first, second := s.spec(script("echo kept >/data/file")), s.spec(script("cat /copy/file; echo >/copy/file"))
	first.Volumes = []sdk.Volume{{Path: "data", Source: t.TempDir()}}
	wantError(t, s.try(first), sdk.CodeInvalidConfig, "PersistentVolumeClaim")
	first.Volumes = []sdk.Volume{
		{Path: "data", Source: "engine:data"}, {Path: "copy", Source: "engine:data", ReadOnly: true},
	}
	second.Volumes = first.Volumes
	wantError(t, s.try(first), sdk.CodeUnavailable, `persistentvolumeclaim "data" not found`)
	s.kubectl("create -f -",
		"{apiVersion: v1, kind: PersistentVolume, metadata: {name: "+s.name+
			"}, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, hostPath: {path: "+t.TempDir()+"}}}",
		"{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], "+
			"resources: {requests: {storage: 1Mi}}}}")
	s.awaitState(s.create(first), "status 0")
	failOn(t, s.driver.Destroy(t.Context(), first.ID, 0))
	s.awaitLog(s.create(second), "kept")
	s.awaitLog(second.ID, "Read-only")
}

func TestPodsThatCannotStart(t *testing.T) {
	t.Parallel()
	s := newSpace(t, `, "node_selector": {"kubernetes.io/os": "linux"}`)
	for attribute, text := range map[string]string{
		`"service_account": "instar"`:                      "allowed_service_accounts",
		`"node_selector": {"kubernetes.io/os": "windows"}`: "the target requires",
		`"labels": {"instar.cluster": "other"}`:            "reserved",
		`"labels": {"a b": "c"}`:                           "metadata.labels",
		`"tolerations": ["a:Never"]`:                       "NoSchedule",
		`"user": -1`:                                       "runAsUser",
		`"scratch": ["tmp"]`:                               "absolute",
	} {
		spec := s.spec(script(idle, ", ", attribute))
		wantError(t, s.driver.CheckWorkload(t.Context(), spec), sdk.CodeInvalidConfig, text)
		wantError(t, s.try(spec), sdk.CodeInvalidConfig, text)
	}
	unplaced, unpulled := s.spec(script(idle, `, "node_selector": {"disk": "ssd"}`)), s.spec(nil)
	unpulled.Artifact.Digest = "sha256:" + strings.Repeat("0", 64)
	wantError(t, s.try(unplaced), sdk.CodeUnavailable, "didn't match Pod's node affinity/selector")
	wantError(t, s.try(unpulled), sdk.CodeUnavailable, "ImagePull")
	failOn(t, errors.Join(s.driver.Destroy(t.Context(), unplaced.ID, 0), s.driver.Destroy(t.Context(), unpulled.ID, 0)))
	s.wantEmpty()

	taken := s.spec(script(idle))
	s.kubectl("run " + taken.ID + " --restart Never --image " + image + " -- sleep 3600")
	wantError(t, s.try(taken), sdk.CodeConflict, "already exists")
	failOn(t, s.driver.Destroy(t.Context(), taken.ID, 0))
	s.kubectl("get pod " + taken.ID)
}

func TestChangesByHand(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	id := s.create(s.spec(script(idle)))
	s.kubectl("label pod " + id + " team=shop")
	s.awaitState(id, "Changes:[]")
	s.kubectl("debug " + id + " --profile baseline --image " + image + " -- sleep 1")
	s.awaitState(id, "Changes:[the list of debug containers has changed]")
	s.kubectl("delete instance " + id + " --cascade=orphan --timeout 3m")
	s.awaitState(id, "running lost")
	failOn(t, s.driver.Destroy(t.Context(), id, 0))
	s.wantEmpty()
}

func TestPullSecret(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	spec := s.spec(script(idle))
	registry := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:5000"})
	private := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "pass:word" {
			registry.ServeHTTP(w, r)
			return
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer private.Close()
	source := sdk.Artifact{Source: private.Listener.Addr().String() + "/busybox:1"}
	_, err := s.driver.Resolve(t.Context(), source)
	wantError(t, err, sdk.CodeInvalidConfig, "denies access")
	s.request.Config = bytes.Replace(s.request.Config, []byte("{"), []byte(`{"pull_secrets": ["login"], `), 1)
	_, err = s.reopen(t).Resolve(t.Context(), source)
	wantError(t, err, sdk.CodeInvalidConfig, "no valid pull secret")
	s.kubectl("create secret docker-registry login --docker-username me --docker-password pass:word --docker-server " +
		private.URL + "/v1/")
	spec.Artifact, err = s.driver.Resolve(t.Context(), source)
	failOn(t, err)
	s.awaitState(s.create(spec), "running")
}
