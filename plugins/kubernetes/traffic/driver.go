// Package traffic writes routes as Services with EndpointSlices, and as routes of the Gateway API.
//
// A route is several objects, and Kubernetes has no transactions. So the driver first stores the route in a ConfigMap,
// where the resource version fences older generations of any node. Each call then makes the objects match that record.
// This completes an interrupted change, and reverts the changes of others.
package traffic

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/zclconf/go-cty/cty"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/kit/watch"
)

const (
	version        = "0.1.0"
	probeEvery     = 3 * time.Second
	maxPropagation = 10 * time.Second // Apply may wait twice, and the daemon gives it 30 seconds
)

var targetSchema = slices.Concat(kube.Schema, sdk.Schema{
	{
		Name: "gateway", Type: cty.String,
		Doc: "Gateway of all routes, as NAME or NAMESPACE/NAME. Default: none, each route is a Service.",
	},
	{
		Name: "propagation", Type: cty.String, Default: cty.StringVal("2s"),
		Doc: "Time until all nodes and gateways follow a change, at most 10s. The driver waits for it.",
	},
})

type targetConfig struct {
	kube.Config
	Gateway     string          `json:"gateway"`
	Propagation metav1.Duration `json:"propagation"`
}

// Driver is the traffic driver kubernetes.
type Driver struct {
	configured atomic.Pointer[target]
	repaired   atomic.Pointer[time.Time]
	changes    kube.Serial
	health     watch.Health
}

// target is a configured namespace. It is immutable.
type target struct {
	targetConfig
	name, cluster string // as values of labels
	client        *kube.Client
	onRepair      func()
	records       kube.Resource[corev1.ConfigMap]
	pods          kube.Resource[corev1.Pod]
	services      kube.Resource[corev1.Service]
	slices        kube.Resource[discoveryv1.EndpointSlice]
	httpRoutes    kube.Resource[gatewayv1.HTTPRoute]
}

// New returns a driver that is not configured yet.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (*Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "kubernetes", Version: version, Kind: sdk.KindTraffic, Scope: sdk.ScopeCluster,
		Doc: "Writes each route as a Service with EndpointSlices, or as an HTTPRoute of a gateway. It " +
			"cannot count requests.",
		Capabilities: []sdk.Capability{sdk.CapHTTP, sdk.CapTCP, sdk.CapRouteCheck},
		Target:       targetSchema, Workload: routeSchema, Guide: kube.Guide,
	}, nil
}

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	return new(targetConfig).decode(config)
}

func (c *targetConfig) decode(config json.RawMessage) error {
	if err := sdk.Decode(targetSchema, config, c); err != nil {
		return err
	}
	if wait := c.Propagation.Duration; wait < 0 || wait > maxPropagation {
		return sdk.InvalidConfig("propagation", "%s is not between 0s and %s", wait, maxPropagation)
	}
	if parts := strings.SplitN(c.Gateway, "/", 2); c.Gateway != "" &&
		(!kube.IsName(parts[0]) || !kube.IsName(parts[len(parts)-1])) {
		return sdk.InvalidConfig("gateway", "%q is not a valid gateway (examples: edge, infrastructure/edge)", c.Gateway)
	}
	return nil
}

// Configure implements sdk.Driver.
func (d *Driver) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	t := &target{name: kube.LabelValue(req.Target), cluster: kube.LabelValue(req.Cluster)}
	if err := t.decode(req.Config); err != nil {
		return err
	}
	client, err := kube.NewClient(t.Config)
	if err != nil {
		return err
	}
	if err := statedir.RaiseGeneration(req.StateDir, req.Cluster, req.Generation); err != nil {
		return err
	}
	t.client = client
	t.records = kube.Namespaced[corev1.ConfigMap](client, "/api/v1", "configmaps")
	t.pods = kube.Namespaced[corev1.Pod](client, "/api/v1", "pods")
	t.services = kube.Namespaced[corev1.Service](client, "/api/v1", "services")
	t.slices = kube.Namespaced[discoveryv1.EndpointSlice](client, "/apis/discovery.k8s.io/v1", "endpointslices")
	t.httpRoutes = kube.Namespaced[gatewayv1.HTTPRoute](client, "/apis/"+gatewayv1.GroupVersion.String(), "httproutes")
	t.onRepair = func() {
		d.repaired.Store(new(time.Now()))
		d.health.Changed()
	}
	d.configured.Store(t)
	d.health.Changed()
	return nil
}

// Close implements serve.Closer.
func (d *Driver) Close(ctx context.Context) error { return d.changes.Wait(ctx) }

func (d *Driver) target() (*target, error) {
	if t := d.configured.Load(); t != nil {
		return t, nil
	}
	return nil, sdk.Unavailable(0, "the driver is not configured yet")
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.health.Probe(ctx, probeEvery, func(ctx context.Context) sdk.Health {
		t, err := d.target()
		if err != nil {
			return sdk.Health{Reason: err.Error()}
		}
		h := sdk.Health{Healthy: true, Attributes: map[string]string{
			"server": t.client.Server, "namespace": t.Namespace, sdk.ReachesLoopback: "false",
			sdk.UnsupportedCounts: "use a query of a metrics driver, or the traffic driver proxy or haproxy",
		}}
		if t.Gateway == "" {
			h.Attributes[sdk.UnsupportedSplit] = "use a target with a gateway"
			_, err = t.services.Version(ctx)
		} else if _, err = t.httpRoutes.Version(ctx); apierrors.IsNotFound(err) {
			err = fmt.Errorf("the API server %s does not know the kind HTTPRoute: install the Gateway API", t.client.Server)
		}
		if err == nil {
			h.Attributes[sdk.Identity], err = t.identity(ctx)
		}
		if err != nil {
			h.Healthy, h.Reason = false, err.Error()
		}
		if at := d.repaired.Load(); at != nil {
			h.Attributes[sdk.Repaired] = at.UTC().Format(time.RFC3339Nano)
		}
		return h
	}, report)
}

// identity returns the value of sdk.Identity. Another gateway is another balancer.
func (t *target) identity(ctx context.Context) (string, error) {
	namespace, err := t.client.Identity(ctx)
	if namespace == "" || t.Gateway == "" {
		return namespace, err
	}
	return "gateway " + strings.TrimPrefix(t.Gateway, t.Namespace+"/") + " for " + namespace, nil
}

// update lets edit change the record of a route, and makes the objects match the record.
func (d *Driver) update(ctx context.Context, id string, edit func(*record) (changed bool, err error)) (*record, error) {
	t, err := d.target()
	if err != nil {
		return nil, err
	}
	var r *record
	err = d.changes.Do(ctx, id, func() (err error) {
		r, err = t.load(ctx, id)
		if err != nil {
			return err
		}
		changed, err := edit(r)
		if changed && err == nil {
			err = t.save(ctx, r)
		}
		if err != nil || r.Route == nil && r.Settled {
			return err
		}
		return t.reconcile(ctx, r)
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// CheckRoute implements sdk.RouteChecker.
func (d *Driver) CheckRoute(ctx context.Context, route sdk.Route) error {
	t, err := d.target()
	if err != nil {
		return err
	}
	desired, err := translate(&route, nil, t.Gateway, nil)
	if slices.ContainsFunc(desired.services, hasIPTargets) {
		sdk.Warn(ctx, "route %s can lose requests at a switch: its Service has no selector, so the AWS load balancer gives "+
			"new Pods no readiness gate, and instar waits only %s for it; use the target type instance",
			route.ID, t.Propagation.Duration)
	}
	return err
}

// hasIPTargets reports whether a Service asks the AWS Load Balancer Controller to send straight to Pods:
// https://github.com/kubernetes-sigs/aws-load-balancer-controller/blob/main/docs/deploy/pod_readiness_gate.md
func hasIPTargets(s *corev1.Service) bool {
	return s.Annotations["service.beta.kubernetes.io/aws-load-balancer-nlb-target-type"] == "ip" ||
		s.Annotations["service.beta.kubernetes.io/aws-load-balancer-type"] == "nlb-ip" ||
		s.Annotations["alb.ingress.kubernetes.io/target-type"] == "ip"
}

// Apply implements sdk.Traffic.
func (d *Driver) Apply(ctx context.Context, route sdk.Route) error {
	t, err := d.target()
	if err == nil {
		_, err = translate(&route, nil, t.Gateway, nil)
	}
	if err != nil {
		return err
	}
	_, err = d.update(ctx, route.ID, func(r *record) (bool, error) {
		changed, err := routing.CheckApply(route.ID, route.Generation, r.generation(), r.Removed)
		if changed {
			r.replace(&route)
			r.Pods, err = t.findPods(ctx, &route)
			r.UsesGateway = r.UsesGateway || t.Gateway != ""
		}
		return changed, err
	})
	return err
}

// Remove implements sdk.Traffic.
func (d *Driver) Remove(ctx context.Context, id string, generation uint64, _ time.Duration) error {
	_, err := d.update(ctx, id, func(r *record) (bool, error) {
		changed, err := routing.CheckRemove(id, generation, r.generation(), r.Removed)
		if changed {
			r.Route, r.Removed, r.Draining, r.Pods, r.Settled = nil, generation, nil, nil, false
		}
		return changed, err
	})
	return err
}

// Observe implements sdk.Traffic.
func (d *Driver) Observe(ctx context.Context, id string) (sdk.Observation, error) {
	r, err := d.update(ctx, id, func(*record) (bool, error) { return false, nil })
	if err != nil || r.Route == nil {
		return sdk.Observation{}, cmp.Or(err, sdk.NotFound("no route named %q", id))
	}
	return r.observation(), nil
}

// List implements sdk.Traffic.
func (d *Driver) List(ctx context.Context) (ids []string, err error) {
	t, err := d.target()
	if err != nil {
		return nil, err
	}
	all, err := t.records.List(ctx, kube.Query{"labelSelector": t.selector()})
	for _, stored := range all {
		r, err := decodeRecord(stored)
		if err != nil {
			return nil, err
		}
		if r.Route != nil || !r.Settled {
			ids = append(ids, r.ID)
		}
	}
	return ids, err
}

// Hold implements sdk.Traffic.
func (*Driver) Hold(context.Context, string, sdk.HoldLimits) error { return errNoHold }

// Release implements sdk.Traffic.
func (*Driver) Release(context.Context, string) error { return errNoHold }

var errNoHold = sdk.Unsupported("the traffic driver kubernetes cannot hold requests")
