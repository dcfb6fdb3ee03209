package compute

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
)

// This file reads the nodes of the cluster. The right to do so is optional.

// labelsFor is the shortest time between two reads of the labels of all nodes.
const labelsFor = 30 * time.Second

func (t *target) listNodes(ctx context.Context, query kube.Query) ([]*corev1.Node, error) {
	return kube.At[corev1.Node](t.client, "/api/v1/nodes").List(ctx, query)
}

// cordons has the cordoned nodes, or the reason why they are unknown.
type cordons struct {
	names   []string
	unknown string
}

func (t *target) listCordoned(ctx context.Context) (c cordons, err error) {
	nodes, err := t.listNodes(ctx, kube.Query{"fieldSelector": "spec.unschedulable=true"})
	if apierrors.IsForbidden(err) {
		return cordons{unknown: "the driver may not list nodes, so it sees neither cordons nor zones"}, nil
	}
	for _, node := range nodes {
		c.names = append(c.names, node.Name)
	}
	return c, err
}

// describe returns an instance with what is known about its node.
func (t *target) describe(ctx context.Context, o objects, c cordons) sdk.Instance {
	i := o.instance(c.names)
	if i.State == sdk.StateRunning {
		node := o.pod.Spec.NodeName
		i.Zone, i.Drift.Unknown = t.readLabels(ctx, node)[node][corev1.LabelTopologyZone], c.unknown
	}
	return i
}

// nodeLabels is a cache.
type nodeLabels struct {
	mu     sync.Mutex
	readAt time.Time
	byNode map[string]labels.Set
}

// readLabels returns the labels of all nodes. It keeps old ones if they include the wanted node, which may be empty.
func (t *target) readLabels(ctx context.Context, wanted string) map[string]labels.Set {
	cache := &t.nodeLabels
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.byNode[wanted] != nil || time.Since(cache.readAt) < labelsFor {
		return cache.byNode
	}

	nodes, err := t.listNodes(ctx, nil)
	cache.readAt = time.Now()
	if err == nil {
		cache.byNode = map[string]labels.Set{}
		for _, node := range nodes {
			cache.byNode[node.Name] = node.Labels
		}
	}
	return cache.byNode
}

// commonLabel returns the value of a label that most nodes have; empty if that is none, or unknown.
func (t *target) commonLabel(ctx context.Context, name string) (common string) {
	counts := map[string]int{}
	for _, set := range t.readLabels(ctx, "") {
		if labels.SelectorFromSet(t.NodeSelector).Matches(set) {
			counts[set[name]]++
		}
	}
	for _, value := range slices.Sorted(maps.Keys(counts)) {
		if counts[value] > counts[common] {
			common = value
		}
	}
	return common
}

// spreadOverZones does nothing in a cluster without zones. There the constraint would end the spread over nodes, too.
func (t *target) spreadOverZones(ctx context.Context, pod *corev1.Pod) {
	if t.commonLabel(ctx, corev1.LabelTopologyZone) == "" {
		return
	}
	zones := pod.Spec.TopologySpreadConstraints[0]
	zones.TopologyKey = corev1.LabelTopologyZone
	pod.Spec.TopologySpreadConstraints = append(pod.Spec.TopologySpreadConstraints, zones)
}

// FindObstacle implements sdk.ObstacleFinder. It cannot see what the Pods of other namespaces leave of a node.
func (d *Driver) FindObstacle(ctx context.Context, spec sdk.InstanceSpec) (string, error) {
	t, err := d.target()
	if err != nil {
		return "", err
	}
	var w workloadConfig
	if err := sdk.Decode(workloadSchema, spec.Config, &w); err != nil {
		return "", err
	}
	if d.isImageGone(ctx, spec.Artifact) {
		return "the registry no longer has the pinned image of " + spec.Artifact.Source, nil
	}

	// Admission may add tolerations and a selector. A full quota refuses the dry run, but not the successor.
	spec.ID, spec.Cluster = spec.Service+"-check", t.cluster
	pod := t.newPod(spec, &w)
	pod.Spec.Containers[0].Image = spec.Artifact.Source
	if admitted, err := t.pods.Check(ctx, pod); err == nil {
		pod = admitted
	}

	nodes, err := t.listNodes(ctx, kube.Query{"labelSelector": labels.Set(pod.Spec.NodeSelector).String()})
	switch {
	case apierrors.IsForbidden(err):
		return "", nil
	case err != nil:
		return "", err
	case len(nodes) == 0:
		return "no Kubernetes node has the labels of node_selector", nil
	case slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return whyUnfit(n, pod) == "" }):
		return "", nil
	}
	return fmt.Sprintf("no Kubernetes node can take its Pod (%s %s)", nodes[0].Name, whyUnfit(nodes[0], pod)), nil
}

// whyUnfit says why a node could not run a Pod, even if it were empty. One that is not ready has a taint.
func whyUnfit(node *corev1.Node, pod *corev1.Pod) string {
	cordon := corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	if node.Spec.Unschedulable && !tolerates(pod, cordon) {
		return "is cordoned"
	}
	for _, taint := range node.Spec.Taints {
		if taint.Effect != corev1.TaintEffectPreferNoSchedule && !tolerates(pod, taint) {
			return "has the taint " + taint.Key
		}
	}
	for name, wanted := range pod.Spec.Containers[0].Resources.Requests {
		if wanted.Cmp(node.Status.Allocatable[name]) > 0 {
			return "is too small"
		}
	}
	return ""
}

func tolerates(pod *corev1.Pod, taint corev1.Taint) bool {
	return slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool {
		hasKey := t.Key == "" || t.Key == taint.Key
		hasEffect := t.Effect == "" || t.Effect == taint.Effect
		hasValue := t.Operator == corev1.TolerationOpExists || t.Value == taint.Value
		return hasKey && hasEffect && hasValue
	})
}
