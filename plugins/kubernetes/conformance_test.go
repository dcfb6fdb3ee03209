package kubernetes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/instarhq/instar/plugins/kubernetes/compute"
	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/plugins/kubernetes/traffic"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

const idle = "trap 'exit 0' TERM; sleep 3600 & wait"

// script returns a workload that runs a shell script. more has further attributes, each after a comma.
func script(text string, more ...string) json.RawMessage {
	return fmt.Appendf(nil, `{"command": ["sh", "-c", %q]%s}`, text, strings.Join(more, ""))
}

func runChecks(t *testing.T, checks []sdktest.Check) {
	for _, check := range checks {
		t.Run(check.Name, func(t *testing.T) {
			t.Parallel()
			check.Run(t)
		})
	}
}

func TestComputeConformance(t *testing.T) {
	needCluster(t)
	t.Parallel()
	kubectl(t, "apply -f -",
		`{kind: ClusterRole, apiVersion: rbac.authorization.k8s.io/v1, metadata: {name: usage}, rules: [{apiGroups: `+
			`[""], resources: [nodes/proxy], verbs: [get]}]}`)
	kubectl(t, "create clusterrolebinding "+newName()+" --clusterrole usage --serviceaccount instar:instar")
	runChecks(t, sdktest.ComputeChecks(computeFixture))
}

func computeFixture(t sdktest.T) sdktest.ComputeFixture {
	is := func(check string) bool { return strings.Contains(t.Name(), check) }
	r := newRig(t, compute.New,
		fmt.Sprintf(`, "health": "kubelet", "host_volumes": true, "split_logs": %t`, is("logs/in-order")))
	r.Soon = 20 * time.Second
	if is("/watch/") {
		r.Soon = patience // the time includes work of the kubelet, which all checks share
	}
	f := sdktest.ComputeFixture{
		Driver: sdktest.ServeCompute(t, r.driver), Configure: r.request, Harness: r.Harness, Mounts: true,
		Reopen:       func(t sdktest.T) sdk.Compute { return sdktest.ServeCompute(t, r.reopen(t)) },
		Unconfigured: func(t sdktest.T) sdk.Compute { return sdktest.ServeCompute(t, r.replace(t)) },
		Other: func(t sdktest.T) (sdk.Compute, sdk.ConfigureRequest) {
			other := newRig(t, compute.New, "")
			other.request.Target = r.request.Target
			return other.reopen(t), other.request
		},
		Holds:    func(t sdktest.T) []string { return listNames(t, r.request.Cluster) },
		Change:   func(t sdktest.T, id string) { kubectl(t, "label pod "+id+" instar.target-") },
		Artifact: sdk.Artifact{Source: image}, Gone: sdk.Artifact{Source: "127.0.0.1:5000/gone:1"},
		Config: script(idle), Exits: script("exit 3"), Fails: json.RawMessage(`{"command": ["/no-such-program"]}`),
		Talks:    script("for n in 1 2 3 4 5; do echo out $n; done; echo err 1 >&2; " + idle),
		Stubborn: script("trap '' TERM; echo stubborn; sleep 3600 & wait"),
		Shows:    script(`printf '%s\n' "$CONFORMANCE"; cat /conformance/data.txt 2>/dev/null; ` + idle),
		Shell:    script(`eval "$CONFORMANCE"`),
		Ports:    []sdk.Port{{Name: "http"}, {Name: "a-long-name-of-a-port", Number: 8080}},
	}
	if is("create/exited") || is("command/replaces") {
		f.Ports = nil // Kubernetes does not promise that a Pod keeps its address after its end
	}
	return f
}

// listNames returns the distinct names of a cluster's Pods and owners.
func listNames(t sdktest.T, cluster string) (names []string) {
	admin, err := kube.NewClient(kube.Config{Kubeconfig: filepath.Join(clusterDir, "admin"), Namespace: "instar"})
	failOn(t, err)
	for plural, api := range map[string]string{"pods": "/api/v1", "instances": "/apis/" + kube.Group + "/v1"} {
		list, err := kube.Namespaced[metav1.PartialObjectMetadata](admin, api, plural).List(t.Context(),
			kube.Query{"labelSelector": "instar.cluster=" + cluster})
		failOn(t, err)
		for _, object := range list {
			names = append(names, object.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// TestTrafficConformance runs the checks without requests. The others need counters, which Kubernetes does not have;
// see traffic_test.go for requests.
func TestTrafficConformance(t *testing.T) {
	needCluster(t)
	t.Parallel()
	runChecks(t, sdktest.TrafficChecks(func(t sdktest.T) sdktest.TrafficFixture {
		r := newRig(t, traffic.New, `, "propagation": "0s"`)
		r.Soon, r.Rounds = 20*time.Second, 3
		serve := func(d sdk.Traffic) sdk.Traffic { return routable{sdktest.ServeTraffic(t, d)} }
		return sdktest.TrafficFixture{
			Driver: serve(r.driver), Configure: r.request, Harness: r.Harness,
			Reopen:       func(t sdktest.T) sdk.Traffic { return serve(r.reopen(t)) },
			Unconfigured: func(t sdktest.T) sdk.Traffic { return serve(r.replace(t)) },
		}
	}))
}

// routable moves the suite's endpoints from 127.0.0.0/8, which the API server refuses, to 10.0.0.0/8.
type routable struct{ sdk.Traffic }

func (r routable) Apply(ctx context.Context, route sdk.Route) error {
	route.Pools = slices.Clone(route.Pools)
	for p := range route.Pools {
		moved := slices.Clone(route.Pools[p].Endpoints)
		for n, e := range moved {
			moved[n].Address = strings.Replace(e.Address, "127.", "10.", 1)
		}
		route.Pools[p].Endpoints = moved
	}
	return r.Traffic.Apply(ctx, route)
}

func (r routable) CheckRoute(ctx context.Context, route sdk.Route) error {
	return r.Traffic.(sdk.RouteChecker).CheckRoute(ctx, route)
}

func (r routable) Observe(ctx context.Context, id string) (sdk.Observation, error) {
	o, err := r.Traffic.Observe(ctx, id)
	for _, pool := range o.Pools {
		for n, e := range pool.Endpoints {
			pool.Endpoints[n].Address = strings.Replace(e.Address, "10.", "127.", 1)
		}
	}
	return o, err
}
