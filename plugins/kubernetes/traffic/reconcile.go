package traffic

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// acceptTimeout is how long one call waits for a gateway.
const acceptTimeout = 8 * time.Second

// pass is one comparison of a route's objects with its record. After an error, its steps do nothing.
type pass struct {
	changes []string // each difference, described as drift
	err     error
}

func (p *pass) do(step func() error) {
	if p.err == nil {
		p.err = step()
	}
}

// reconcile makes the objects match the record. Backends exist before the gateway uses them, and until it has stopped
// using them.
func (t *target) reconcile(ctx context.Context, r *record) error {
	want, err := translate(r.Route, r.Pods, t.Gateway, t.labels(r.ID))
	if err != nil {
		return err
	}
	if r.UsesGateway != (len(want.httpRoutes) > 0) {
		r.Settled = false // the target has got or lost its gateway
	}
	have, err := t.readObjects(ctx, r)
	if err != nil {
		return err
	}
	var p pass
	propagate := func() error { return retry.Pause(ctx, t.Propagation.Duration) }
	put(ctx, &p, t.services, have.services, want.services, copyService)
	put(ctx, &p, t.slices, have.slices, want.slices, func(to, from *discoveryv1.EndpointSlice) {
		to.Endpoints, to.Ports = from.Endpoints, from.Ports
	})
	if len(p.changes) > 0 && len(want.httpRoutes) > 0 {
		p.do(propagate)
	}
	put(ctx, &p, t.httpRoutes, have.httpRoutes, want.httpRoutes,
		func(to, from *gatewayv1.HTTPRoute) { to.Spec = from.Spec })
	prune(ctx, &p, t.httpRoutes, have.httpRoutes, want.httpRoutes)
	if len(want.httpRoutes) > 0 {
		p.do(func() error { return t.awaitGateway(ctx, r.ID) })
	} else {
		prune(ctx, &p, t.slices, have.slices, want.slices) // in a Service, this is part of the switch
		have.slices = nil
	}
	if !r.Settled {
		p.do(propagate)
	}
	prune(ctx, &p, t.slices, have.slices, want.slices)
	prune(ctx, &p, t.services, have.services, want.services)
	if p.err != nil || r.Settled && len(p.changes) == 0 {
		return p.err
	}
	if r.Settled {
		r.Drift = &sdk.Drift{Changes: slices.Sorted(slices.Values(p.changes)), Since: time.Now().UTC()}
		defer t.onRepair()
	}
	r.settle()
	r.UsesGateway = len(want.httpRoutes) > 0
	return t.save(ctx, r)
}

// readObjects reads the objects, and then checks that the record is still current. Updates and deletions name the
// version that was read, so they cannot undo what another node has written for a newer record.
func (t *target) readObjects(ctx context.Context, r *record) (have objects, err error) {
	query := kube.Query{"labelSelector": t.selector() + "," + labelRoute + "=" + kube.LabelValue(r.ID)}
	have.services, err = t.services.List(ctx, query)
	if err != nil {
		return have, err
	}
	have.slices, err = t.slices.List(ctx, query)
	if err != nil {
		return have, err
	}
	if r.UsesGateway || t.Gateway != "" {
		// A route that has failed for lack of the Gateway API must be removable.
		have.httpRoutes, err = t.httpRoutes.List(ctx, query)
		if err != nil && !apierrors.IsNotFound(err) {
			return have, err
		}
	}
	current, err := t.load(ctx, r.ID)
	if err == nil && current.version != r.version {
		err = sdk.Unavailable(0, "another node is changing route %s", r.ID)
	}
	return have, err
}

// object is a pointer to an object of Kubernetes.
type object[T any] interface {
	*T
	metav1.Object
	DeepCopy() *T
}

func find[T any, P object[T]](list []P, name string) P {
	if n := slices.IndexFunc(list, func(o P) bool { return o.GetName() == name }); n >= 0 {
		return list[n]
	}
	return nil
}

func describe[T any, P object[T]](o P) string { return reflect.TypeFor[T]().Name() + " " + o.GetName() }

// put creates and updates objects. copyFields copies the fields that instar owns; the others stay as they are.
func put[T any, P object[T]](
	ctx context.Context, p *pass, api kube.Resource[T], have, want []P, copyFields func(to, from P),
) {
	for _, desired := range want {
		p.do(func() error {
			current := find(have, desired.GetName())
			if current == nil {
				p.changes = append(p.changes, describe(desired)+" was deleted")
				_, err := api.Create(ctx, desired)
				return explainCreate(describe(desired), err)
			}
			next := P(current.DeepCopy())
			copyFields(next, desired)
			copyMetadata(next, desired)
			if equality.Semantic.DeepEqual(next, current) {
				return nil
			}
			stored, err := api.Update(ctx, next.GetName(), next)
			if err == nil && P(stored).GetResourceVersion() != current.GetResourceVersion() {
				// otherwise the difference is a default
				p.changes = append(p.changes, describe(desired)+" was changed")
			}
			return err
		})
	}
}

func explainCreate(what string, err error) error {
	switch {
	case apierrors.IsAlreadyExists(err):
		return sdk.Conflict("%s exists and does not belong to this route: delete it, or rename the route", what)
	case apierrors.IsNotFound(err):
		return sdk.Unavailable(0, "cannot create %s; check that the cluster has this kind and the namespace: %w", what, err)
	}
	return err
}

// prune deletes the objects that the route does not need.
func prune[T any, P object[T]](ctx context.Context, p *pass, api kube.Resource[T], have, want []P) {
	for _, o := range have {
		if find(want, o.GetName()) == nil && o.GetDeletionTimestamp() == nil {
			p.changes = append(p.changes, describe(o)+" was added")
			p.do(func() error {
				return api.Delete(ctx, o.GetName(), *metav1.NewRVDeletionPrecondition(o.GetResourceVersion()))
			})
		}
	}
}

func copyMetadata(to, from metav1.Object) {
	maps.Copy(to.GetLabels(), from.GetLabels())
	annotations := map[string]string{}
	maps.Copy(annotations, to.GetAnnotations())
	for key := range strings.SplitSeq(annotations[annotationKeys]+","+annotationKeys, ",") {
		delete(annotations, key)
	}
	maps.Copy(annotations, from.GetAnnotations())
	to.SetAnnotations(annotations)
}

func copyService(to, from *corev1.Service) {
	port := from.Spec.Ports[0]
	if len(to.Spec.Ports) > 0 && from.Spec.Type != corev1.ServiceTypeClusterIP {
		port.NodePort = to.Spec.Ports[0].NodePort
	}
	to.Spec.Type, to.Spec.Selector, to.Spec.Ports = from.Spec.Type, nil, []corev1.ServicePort{port}
}

// awaitGateway waits until the gateway has accepted the current version of an HTTPRoute.
func (t *target) awaitGateway(ctx context.Context, name string) error {
	poll := retry.Backoff{First: 20 * time.Millisecond, Most: 500 * time.Millisecond}
	for began := time.Now(); ; {
		route, err := t.httpRoutes.Get(ctx, name)
		if route == nil {
			return cmp.Or(err, sdk.Unavailable(0, "HTTPRoute %s was deleted", name))
		}
		reason := refusalOf(route)
		if reason == "" {
			return nil
		}
		if time.Since(began) > acceptTimeout {
			return sdk.Unavailable(0, "the gateway has not accepted HTTPRoute %s: %s", name, reason)
		}
		if err := poll.Wait(ctx); err != nil {
			return err
		}
	}
}

// refusalOf returns why an HTTPRoute is not in effect, or "".
func refusalOf(route *gatewayv1.HTTPRoute) string {
	for _, parent := range route.Status.Parents {
		accepted := meta.FindStatusCondition(parent.Conditions, string(gatewayv1.RouteConditionAccepted))
		if accepted == nil || accepted.ObservedGeneration != route.Generation {
			continue
		}
		for _, c := range []*metav1.Condition{
			accepted, meta.FindStatusCondition(parent.Conditions, string(gatewayv1.RouteConditionResolvedRefs)),
		} {
			if c != nil && c.Status != metav1.ConditionTrue {
				return strings.TrimSpace(c.Reason+" "+c.Message) +
					"; check that it has a listener for this port, host and namespace"
			}
		}
		return ""
	}
	return "check that the gateway exists and that its controller runs"
}
