package traffic

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
)

// pod is the Pod of an endpoint. Load balancers and meshes ignore an endpoint without its Pod or its node, and so does
// kube-proxy for a Service whose traffic policy is Local.
type pod struct {
	Namespace string    `json:"namespace"`
	UID       types.UID `json:"uid"`
	Node      string    `json:"node"`
}

// findPods returns the Pods of a route's endpoints, by the id of the instance. Instances of other drivers and
// namespaces have none. The right to list Pods is optional.
func (t *target) findPods(ctx context.Context, route *sdk.Route) (map[string]pod, error) {
	isEndpoint := map[string]bool{}
	for _, pool := range route.Pools {
		for _, e := range pool.Endpoints {
			isEndpoint[e.ID] = true
		}
	}
	all, err := t.pods.List(ctx, kube.Query{"labelSelector": kube.LabelCluster + "=" + t.cluster})
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, err
	}
	found := map[string]pod{}
	for _, p := range all {
		if isEndpoint[p.Name] && p.Spec.NodeName != "" {
			found[p.Name] = pod{p.Namespace, p.UID, p.Spec.NodeName}
		}
	}
	return found, nil
}

// newEndpoint returns the entry of an instance in an EndpointSlice.
func (t *translation) newEndpoint(id, ip string) discoveryv1.Endpoint {
	e := discoveryv1.Endpoint{
		Addresses: []string{ip}, Conditions: discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true)},
	}
	if p, ok := t.pods[id]; ok {
		e.NodeName, e.TargetRef = &p.Node, &corev1.ObjectReference{Kind: "Pod", Namespace: p.Namespace, Name: id, UID: p.UID}
	}
	return e
}
