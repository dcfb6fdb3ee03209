package compute

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
)

const (
	reservedPrefix     = "instar."
	labelService       = "instar.service"
	labelRevision      = "instar.revision"
	labelInstance      = "instar.instance"
	annotationIdentity = "instar.identity"
)

// sidecarRunsFor is how long a sidecar must have run for its failure to be drift. Kubernetes does not restart it in
// these Pods. One that fails at its start would fail in each replacement, too.
const sidecarRunsFor = time.Minute

var ownerType = metav1.TypeMeta{APIVersion: kube.Group + "/v1", Kind: "Instance"}

// owner is an object of the kind Instance.
type owner struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Pod        types.UID         `json:"pod,omitempty"`        // empty until the Pod is created
		Properties map[string]string `json:"properties,omitempty"` // of the new Pod, after admission webhooks have changed it
	} `json:"spec"`
}

func newOwner(pod *corev1.Pod) *owner {
	return &owner{TypeMeta: ownerType, ObjectMeta: metav1.ObjectMeta{
		Name: pod.Name, Labels: pod.Labels,
		Annotations: map[string]string{
			annotationIdentity: pod.Annotations[annotationIdentity], annotationHealth: pod.Annotations[annotationHealth],
		},
	}}
}

// identity is an annotation of both the owner and the Pod, so that either is enough to find the instance.
type identity struct {
	Cluster        string         `json:"cluster"`
	Generation     uint64         `json:"generation"`
	Service        string         `json:"service"`
	Revision       int            `json:"revision"`
	RevisionDigest string         `json:"revision_digest"`
	Ports          map[string]int `json:"ports"`
}

// objects are the objects of one instance. Each can be missing.
type objects struct {
	owner *owner
	pod   *corev1.Pod
}

func (o objects) exists() bool { return o.owner != nil || o.pod != nil }

func (o objects) metadata() *metav1.ObjectMeta {
	if o.owner != nil {
		return &o.owner.ObjectMeta
	}
	return &o.pod.ObjectMeta
}

func (o objects) identity() (id identity) {
	// without it, the object belongs to no cluster
	_ = json.Unmarshal([]byte(o.metadata().Annotations[annotationIdentity]), &id)
	return id
}

// instance describes the objects. cordoned has the names of the cordoned nodes.
func (o objects) instance(cordoned []string) sdk.Instance {
	id, m := o.identity(), o.metadata()
	i := sdk.Instance{
		ID: m.Name, Cluster: id.Cluster, Generation: id.Generation, Service: id.Service, Revision: id.Revision,
		RevisionDigest: id.RevisionDigest,
		State:          sdk.StateCreating, Created: m.CreationTimestamp.UTC(), Fingerprint: string(m.UID),
		Drift: &sdk.Drift{},
	}
	switch {
	case o.owner == nil:
		i.Fingerprint = sdk.FingerprintLost
	case o.owner.Spec.Pod == "":
		return i
	case o.pod == nil:
		i.State, i.Exit = sdk.StateExited, &sdk.Exit{Code: -1, Message: "its Pod was deleted or evicted"}
		return i
	}
	if o.pod.Status.PodIP != "" {
		i.Addresses = map[string]string{}
		for name, number := range id.Ports {
			i.Addresses[name] = net.JoinHostPort(o.pod.Status.PodIP, strconv.Itoa(number))
		}
	}
	i.Exit = exitOf(o.pod)
	if i.Exit != nil {
		i.State = sdk.StateExited
	} else if stateOf(o.pod).Running != nil && i.Addresses != nil {
		i.State, i.Drift.Changes = sdk.StateRunning, o.findChanges(cordoned)
		i.Drift.Urgent = o.pod.DeletionTimestamp != nil
		i.Drift.Stopping, i.Readiness = i.Drift.Urgent, o.readiness()
	}
	return i
}

// stateOf returns the state of the instance's container. Webhooks may add other containers, which can outlive it.
func stateOf(pod *corev1.Pod) corev1.ContainerState {
	for _, c := range pod.Status.ContainerStatuses {
		if c.Name == containerName {
			return c.State
		}
	}
	return corev1.ContainerState{}
}

// exitOf returns how the program has ended, or nil.
func exitOf(pod *corev1.Pod) *sdk.Exit {
	exit := &sdk.Exit{Code: -1, Message: "its Pod has ended"}
	if end := stateOf(pod).Terminated; end != nil {
		exit = &sdk.Exit{
			Code: int(end.ExitCode), OOM: end.Reason == "OOMKilled", At: end.FinishedAt.UTC(),
			Message: fmt.Sprintf("exited with status %d", end.ExitCode),
		}
	} else if pod.Status.Phase != corev1.PodFailed && pod.Status.Phase != corev1.PodSucceeded {
		return nil
	}
	failedInit := slices.IndexFunc(pod.Status.InitContainerStatuses, hasFailed)
	switch {
	case exit.OOM:
		exit.Message = "killed because it used too much memory"
	case pod.Status.Reason != "":
		exit.Message += fmt.Sprintf(" (%s: %s)", pod.Status.Reason, pod.Status.Message)
	case pod.DeletionTimestamp != nil:
		exit.Message += " (its Pod was deleted or evicted)"
	case failedInit >= 0 && stateOf(pod).Terminated == nil:
		exit.Message = "the init " + describeFailure(pod.Status.InitContainerStatuses[failedInit])
	}
	return exit
}

func hasFailed(c corev1.ContainerStatus) bool {
	return c.State.Terminated != nil && c.State.Terminated.ExitCode != 0
}

func describeFailure(c corev1.ContainerStatus) string {
	return fmt.Sprintf("container %s has exited with status %d", c.Name, c.State.Terminated.ExitCode)
}

// propertiesOf returns what can be changed in an existing Pod.
func propertiesOf(pod *corev1.Pod) map[string]string {
	found := map[string]string{"the list of debug containers": strconv.Itoa(len(pod.Spec.EphemeralContainers))}
	for _, c := range pod.Spec.Containers {
		found["the image of container "+c.Name] = c.Image
		found["the CPU limit of container "+c.Name] = c.Resources.Limits.Cpu().String()
		found["the memory limit of container "+c.Name] = c.Resources.Limits.Memory().String()
	}
	for key, value := range pod.Labels {
		found["the label "+key] = value
	}
	return found
}

// findChanges returns the reasons to replace a running Pod. A new label is none, because many controllers add labels.
func (o objects) findChanges(cordoned []string) (changes []string) {
	if o.owner != nil {
		now := propertiesOf(o.pod)
		for name, value := range o.owner.Spec.Properties {
			if now[name] != value {
				changes = append(changes, name+" has changed")
			}
		}
	}
	if o.pod.DeletionTimestamp != nil {
		changes = append(changes, "its Pod is being deleted")
	}
	for _, c := range o.pod.Status.ContainerStatuses {
		if end := c.State.Terminated; hasFailed(c) && end.FinishedAt.Sub(end.StartedAt.Time) >= sidecarRunsFor {
			changes = append(changes, "the "+describeFailure(c))
		}
	}
	if slices.Contains(cordoned, o.pod.Spec.NodeName) {
		changes = append(changes, fmt.Sprintf("the Kubernetes node %s is cordoned", o.pod.Spec.NodeName))
	}
	slices.Sort(changes)
	return changes
}
