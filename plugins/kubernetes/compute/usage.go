package compute

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// kubeletTimeout keeps an unreachable node from delaying the samples of the others for long.
const kubeletTimeout = 5 * time.Second

const usageRemedy = "install metrics-server, or grant the right to get nodes/proxy"

// podMetrics is an object of the metrics API.
type podMetrics struct {
	Metadata   metav1.ObjectMeta
	Containers []struct {
		Name  string
		Usage corev1.ResourceList
	}
}

// nodeSummary is the answer of a kubelet at /stats/summary.
type nodeSummary struct {
	Pods []struct {
		PodRef     struct{ UID types.UID }
		Containers []struct {
			Name   string
			CPU    struct{ UsageNanoCores *int64 }
			Memory struct{ WorkingSetBytes int64 }
		}
	}
}

// rate is the current usage of a container.
type rate struct{ nanoCores, memory int64 }

// Usage implements sdk.Compute. Kubernetes measures only about every 15 seconds. The driver adds up the measured rates,
// because a counter that grows in such steps would look like idle times and bursts.
func (d *Driver) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	var before map[string]sdk.Usage
	for {
		t, err := d.target()
		if err != nil {
			return err
		}
		rates, err := t.readRates(ctx)
		if err != nil {
			return err
		}
		now := map[string]sdk.Usage{}
		for id, r := range rates {
			u := sdk.Usage{ID: id, At: time.Now(), Memory: r.memory}
			if last, ok := before[id]; ok {
				u.CPUNanos = last.CPUNanos + uint64(float64(r.nanoCores)*u.At.Sub(last.At).Seconds())
			}
			now[id] = u
		}
		before = now
		if err := report(slices.Collect(maps.Values(now))); err != nil {
			return err
		}
		if err := retry.Pause(ctx, max(interval, time.Second)); err != nil {
			return err
		}
	}
}

// readRates asks the metrics API, or the kubelets if it does not answer.
func (t *target) readRates(ctx context.Context) (map[string]rate, error) {
	query := kube.Query{"labelSelector": t.selector() + "," + kube.LabelCluster + "=" + kube.LabelValue(t.cluster)}
	list, err := kube.Namespaced[podMetrics](t.client, "/apis/metrics.k8s.io/v1beta1", "pods").List(ctx, query)
	if err != nil {
		return t.askKubelets(ctx, query)
	}
	rates := map[string]rate{}
	for _, pod := range list {
		for _, c := range pod.Containers {
			_, hasCPU := c.Usage[corev1.ResourceCPU]
			if c.Name == containerName && hasCPU {
				rates[pod.Metadata.Name] = rate{c.Usage.Cpu().ScaledValue(resource.Nano), c.Usage.Memory().Value()}
			}
		}
	}
	return rates, nil
}

func (t *target) askKubelets(ctx context.Context, query kube.Query) (map[string]rate, error) {
	pods, err := t.pods.List(ctx, query)
	ids, nodes, rates := map[types.UID]string{}, map[string]bool{}, map[string]rate{}
	for _, pod := range pods {
		if stateOf(pod).Running != nil {
			ids[pod.UID], nodes[pod.Spec.NodeName] = pod.Name, true
		}
	}
	for node := range nodes {
		summary, err := t.readSummary(ctx, node)
		if apierrors.IsForbidden(err) {
			return nil, sdk.Unavailable(time.Minute, "cannot measure Pods: %s", usageRemedy)
		}
		for _, pod := range summary.Pods { // none if the node is unreachable
			for _, c := range pod.Containers {
				if id, ok := ids[pod.PodRef.UID]; ok && c.Name == containerName && c.CPU.UsageNanoCores != nil {
					rates[id] = rate{*c.CPU.UsageNanoCores, c.Memory.WorkingSetBytes}
				}
			}
		}
	}
	return rates, err
}

func (t *target) readSummary(ctx context.Context, node string) (summary nodeSummary, err error) {
	ctx, cancel := context.WithTimeout(ctx, kubeletTimeout)
	defer cancel()
	body, err := kube.At[corev1.Node](t.client, "/api/v1/nodes").Stream(ctx, node+"/proxy/stats/summary",
		kube.Query{"only_cpu_and_memory": "true"})
	if err == nil {
		err = errors.Join(json.NewDecoder(body).Decode(&summary), body.Close())
	}
	return summary, err
}

// accessReview is a SelfSubjectAccessReview.
type accessReview struct {
	metav1.TypeMeta `json:",inline"`
	Spec            map[string]map[string]string `json:"spec"`
	Status          struct {
		Allowed bool `json:"allowed"`
	} `json:"status,omitzero"`
}

// lacksUsage reports whether it is certain that Pods cannot be measured.
func (t *target) lacksUsage(ctx context.Context) bool {
	apis, err := kube.At[metav1.APIGroupList](t.client, "/").Get(ctx, "apis")
	isMetrics := func(g metav1.APIGroup) bool { return g.Name == "metrics.k8s.io" }
	if err != nil || apis == nil || slices.ContainsFunc(apis.Groups, isMetrics) {
		return false
	}

	reviews := kube.At[accessReview](t.client, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews")
	review, err := reviews.Create(ctx, &accessReview{
		TypeMeta: metav1.TypeMeta{APIVersion: "authorization.k8s.io/v1", Kind: "SelfSubjectAccessReview"},
		Spec: map[string]map[string]string{
			"resourceAttributes": {"verb": "get", "resource": "nodes", "subresource": "proxy"},
		},
	})
	return err == nil && !review.Status.Allowed
}
