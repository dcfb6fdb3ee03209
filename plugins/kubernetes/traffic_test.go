package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/kubernetes/traffic"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// newPool starts a server on the node that answers with its revision, and the preview header if it gets one.
func newPool(t *testing.T, revision, weight int) sdk.Pool {
	listener, err := net.Listen("tcp", "10.200.0.1:0")
	failOn(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "<%d%s>", revision, r.Header.Get(sdk.PreviewHeader))
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return sdk.Pool{
		Revision: revision, Weight: weight, Endpoints: []sdk.Endpoint{{ID: newName(), Address: listener.Addr().String()}},
	}
}

// ask returns a function that sends requests on new connections, and counts the answers.
func ask(t *testing.T, times int, address, preview string) func() string {
	return func() string {
		answers := map[string]int{}
		client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		for range times {
			request, err := http.NewRequest(http.MethodGet, "http://"+address, http.NoBody)
			failOn(t, err)
			request.Host = "shop.example"
			request.Header.Set(sdk.PreviewHeader, preview)
			response, err := client.Do(request)
			if err != nil {
				return err.Error()
			}
			body, _ := io.ReadAll(response.Body)
			_ = response.Body.Close()
			answers[string(body)]++
		}
		return fmt.Sprint(answers)
	}
}

func applyNext(t *testing.T, d sdk.Traffic, route *sdk.Route) {
	t.Helper()
	route.Generation++
	await(t, "<nil>", func() string { return fmt.Sprint(d.Apply(t.Context(), *route)) })
}

func removeRoute(t *testing.T, d sdk.Traffic, route sdk.Route) {
	t.Helper()
	failOn(t, d.Remove(t.Context(), route.ID, route.Generation+1, 0))
	if left := kubectl(t, "get services,endpointslices,httproutes -o name -l instar.route="+route.ID); left != "" {
		t.Errorf("left behind: %s", left)
	}
}

// TestService runs alone, before the conformance suite gives kube-proxy thousands of endpoints.
func TestService(t *testing.T) {
	needCluster(t)
	r := newRig(t, traffic.New, `, "propagation": "0s"`)
	route := sdk.Route{
		ID: newName(), Listen: ":80", Protocol: sdk.ProtocolTCP, Drain: time.Hour,
		Pools:  []sdk.Pool{newPool(t, 1, 1), newPool(t, 2, 0)},
		Config: json.RawMessage(`{"type": "NodePort", "annotations": {"ours": "1"}}`),
	}
	applyNext(t, r.driver, &route)
	get := func(field string) string { return kubectl(t, "get service "+route.ID+" -o jsonpath={"+field+"}") }
	requests := ask(t, 20, get(".spec.clusterIP"), "")
	await(t, "<1>:20", requests)
	kubectl(t, "annotate service "+route.ID+" theirs=1")

	old := route
	route.Pools, route.Config = []sdk.Pool{newPool(t, 3, 1)}, nil
	applyNext(t, r.driver, &route)
	await(t, "<3>:20", requests)
	if got := get(".metadata.annotations"); got != `{"theirs":"1"}` {
		t.Errorf("the annotations are %s, want only that of the other controller", got)
	}
	r.request.StateDir = t.TempDir() // another node has got the lease
	wantError(t, r.reopen(t).Apply(t.Context(), old), sdk.CodeConflict, "generation")

	kubectl(t, "delete endpointslices -l instar.route="+route.ID)
	kubectl(t, "set selector service "+route.ID+" app=other")
	if o, err := r.driver.Observe(t.Context(), route.ID); err != nil || o.Drift == nil || len(o.Drift.Changes) != 2 ||
		len(o.Draining) != 2 {
		t.Errorf("got %+v, %v; want two changes and two draining endpoints", o, err)
	}
	await(t, "<3>:20", requests)

	other := newRig(t, traffic.New, `, "propagation": "0s"`).driver
	wantError(t, other.Apply(t.Context(), route), sdk.CodeConflict, "does not belong")
	failOn(t, other.Remove(t.Context(), route.ID, 9, 0))
	get(".spec")
	removeRoute(t, r.driver, route)
}

func TestEndpointsNameTheirPods(t *testing.T) {
	t.Parallel()
	s := newSpace(t, "")
	id := s.create(s.spec(script(idle)))
	r := newRig(t, traffic.New, fmt.Sprintf(`, "propagation": "0s", "namespace": %q`, s.name))
	r.request.Cluster = s.request.Cluster
	route := sdk.Route{ID: newName(), Listen: ":80", Protocol: sdk.ProtocolTCP, Pools: []sdk.Pool{newPool(t, 1, 1)}}
	route.Pools[0].Endpoints[0].ID = id
	applyNext(t, r.reopen(t), &route)
	if got := s.kubectl(
		"get endpointslices -o jsonpath={..nodeName}/{..targetRef.kind}/{..targetRef.name}"); got != "node/Pod/"+id {
		t.Errorf("the endpoint names %q, want the node and the Pod %s", got, id)
	}
	failOn(t, s.driver.Destroy(t.Context(), id, 0))
	if o, err := r.driver.Observe(t.Context(), route.ID); err != nil || o.Drift != nil {
		t.Errorf("after the end of the Pod: got %+v, %v; want no drift", o, err)
	}
	failOn(t, r.driver.Remove(t.Context(), route.ID, route.Generation+1, 0))
}

func TestGateway(t *testing.T) {
	needCluster(t)
	t.Parallel()
	d := newRig(t, traffic.New, `, "propagation": "0s"`).driver
	route := sdk.Route{
		ID: newName(), Generation: 1, Listen: ":8001", Protocol: sdk.ProtocolHTTP, Host: "shop.example", Path: "/shop",
		Pools: []sdk.Pool{newPool(t, 1, 3), newPool(t, 2, 0), {Revision: 3, Weight: 5}},
	}
	wantError(t, d.Apply(t.Context(), route), sdk.CodeInvalidConfig, "with a gateway")
	d = newRig(t, traffic.New, `, "propagation": "0s", "gateway": "instar/edge"`).driver
	wantError(t, d.Apply(t.Context(), route), sdk.CodeUnavailable, "has not accepted")

	const address = "127.0.0.1:8000/shop/cart"
	route.Listen, route.Pools[1].Preview = ":8000", true
	applyNext(t, d, &route)
	await(t, "<1>:20", ask(t, 20, address, ""))
	await(t, "<2>:20", ask(t, 20, address, "2"))
	await(t, "404", ask(t, 1, "127.0.0.1:8000/shopping", ""))
	route.Pools[1].Weight = 1
	applyNext(t, d, &route)
	await(t, "<1>:15 <2>:5", ask(t, 20, address, ""))
	if o, err := d.Observe(t.Context(), route.ID); err != nil || o.Drift != nil {
		t.Errorf("got %+v, %v; want no drift", o, err)
	}
	route.Pools = nil
	applyNext(t, d, &route)
	removeRoute(t, d, route)
}

func TestIPTargetsAreWarnedOf(t *testing.T) {
	needCluster(t)
	t.Parallel()
	checker := sdktest.ServeTraffic(t, newRig(t, traffic.New, "").driver).(sdk.RouteChecker)
	for kind, want := range map[string]int{"ip": 1, "instance": 0} {
		ctx, warnings := sdk.WithWarnings(t.Context())
		failOn(t, checker.CheckRoute(ctx, sdk.Route{
			ID: "site", Generation: 1, Listen: "site.instar.svc:80", Protocol: sdk.ProtocolHTTP,
			Config: []byte(`{"annotations": {"service.beta.kubernetes.io/aws-load-balancer-nlb-target-type": "` + kind + `"}}`),
		}))
		if len(warnings()) != want {
			t.Errorf("target type %s: %q", kind, warnings())
		}
	}
}
