package compute

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// stuckAfter is how long a call waits for a Pod before it returns the reason. The daemon then repeats the call.
const stuckAfter = 30 * time.Second

func newPoll() retry.Backoff {
	return retry.Backoff{First: 100 * time.Millisecond, Most: 400 * time.Millisecond}
}

// CheckWorkload implements sdk.WorkloadChecker. A dry run applies the validation and the admission policies of the
// cluster.
func (d *Driver) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	t, err := d.target()
	if err != nil {
		return err
	}
	spec.ID, spec.Cluster = spec.Service+"-check", t.cluster
	p, err := t.newPlan(spec)
	if err != nil {
		return err
	}
	if spec.Artifact.Digest == "" {
		return nil // policies may require the digest
	}
	p.setOwner("check") // policies may forbid Pods without an owner
	return p.submit(func(pod *corev1.Pod) error {
		_, err := t.pods.Check(ctx, pod)
		return err
	})
}

// Create implements sdk.Compute.
func (d *Driver) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	t, err := d.target()
	if err != nil {
		return sdk.Instance{}, err
	}
	p, err := t.newPlan(spec)
	if err != nil {
		return sdk.Instance{}, err
	}
	err = d.changes.Do(ctx, spec.ID, func() error { return t.create(ctx, p) })
	if err == nil {
		var made sdk.Instance
		made, err = t.awaitStart(ctx, spec.ID)
		if err == nil {
			return made, nil
		}
	}
	if sdk.CodeOf(err) == sdk.CodeInvalidConfig { // the program has never run, so the id can be used again
		err = cmp.Or(d.changes.Do(ctx, spec.ID, func() error { return t.remove(ctx, spec.ID, 0) }), err)
	}
	return sdk.Instance{}, err
}

// create creates the objects that an earlier call has not created.
func (t *target) create(ctx context.Context, p *plan) error {
	id := p.spec.ID
	if statedir.IsDestroyed(t.dir, id) {
		return sdk.Conflict("instance %s was destroyed", id)
	}
	o, err := t.read(ctx, id)
	switch {
	case err != nil:
		return err
	case !o.exists():
		o.owner, err = t.owners.Create(ctx, newOwner(p.pod))
		if err != nil {
			return err
		}
	case o.identity().RevisionDigest != p.spec.RevisionDigest:
		return sdk.Conflict("instance %s exists with another revision", id)
	case o.owner == nil || o.owner.Spec.Pod != "":
		return nil
	}
	if o.pod == nil {
		o.pod, err = t.createPod(ctx, p, o.owner)
		if err != nil {
			return err
		}
	}
	o.owner.Spec.Pod, o.owner.Spec.Properties = o.pod.UID, propertiesOf(o.pod)
	_, err = t.owners.Update(context.WithoutCancel(ctx), id, o.owner)
	return err
}

func (t *target) createPod(ctx context.Context, p *plan, by *owner) (made *corev1.Pod, err error) {
	p.setOwner(by.UID)
	for _, secret := range p.secrets {
		secret.OwnerReferences, secret.Labels = p.pod.OwnerReferences, map[string]string{
			labelInstance: t.secretLabel(by.Name),
		}
		if _, err := t.secrets.Create(ctx, secret); err != nil && !apierrors.IsAlreadyExists(err) {
			return nil, err
		}
	}

	t.spreadOverZones(ctx, p.pod)
	err = p.submit(func(pod *corev1.Pod) (err error) {
		made, err = t.pods.Create(ctx, pod)
		return err
	})
	return made, err
}

func (t *target) secretLabel(id string) string { return kube.Hash(t.name, id) }

// awaitStart waits until the container has started.
func (t *target) awaitStart(ctx context.Context, id string) (sdk.Instance, error) {
	for poll, explain := newPoll(), time.Now().Add(stuckAfter); ; {
		o, err := t.read(ctx, id)
		if err != nil {
			return sdk.Instance{}, err
		}
		if !o.exists() {
			return sdk.Instance{}, sdk.Conflict("instance %s was destroyed before it started", id)
		}
		if err := checkStart(o.pod); err != nil {
			return sdk.Instance{}, err
		}
		if i := t.describe(ctx, o, cordons{}); i.State != sdk.StateCreating {
			return i, nil
		}
		if o.pod != nil && time.Now().After(explain) {
			if err := t.findWarning(ctx, o.pod); err != nil {
				return sdk.Instance{}, err
			}
			explain = time.Now().Add(stuckAfter) // a large image takes minutes
		}
		if err := poll.Wait(ctx); err != nil {
			return sdk.Instance{}, err
		}
	}
}

// checkStart returns why a Pod does not start. After Unavailable the Pod stays, because a cluster autoscaler adds nodes
// only for pending Pods.
func checkStart(pod *corev1.Pod) error {
	if pod == nil {
		return nil
	}
	state := stateOf(pod)
	if end := state.Terminated; end != nil && (end.Reason == "StartError" || end.Reason == "ContainerCannotRun") {
		return sdk.InvalidConfig("command", "the container cannot start: %s", end.Message)
	}
	if wait := state.Waiting; wait != nil {
		switch wait.Reason {
		case "InvalidImageName", "ErrImagePull", "ImagePullBackOff":
			return sdk.Unavailable(0, "Pod %s does not start: %s: %s", pod.Name, wait.Reason, wait.Message)
		}
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable {
			return sdk.Unavailable(0, "no node can run Pod %s: %s", pod.Name, c.Message)
		}
	}
	return nil
}

// findWarning returns a Pod's last event if it is a warning. Failures of volumes, networks and containers are often
// brief.
func (t *target) findWarning(ctx context.Context, pod *corev1.Pod) error {
	events, err := kube.Namespaced[corev1.Event](t.client, "/api/v1", "events").List(ctx,
		kube.Query{"fieldSelector": "involvedObject.uid=" + string(pod.UID)})
	if len(events) == 0 {
		return err
	}
	slices.SortStableFunc(events, func(a, b *corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
	if last := events[len(events)-1]; last.Type == corev1.EventTypeWarning {
		return sdk.Unavailable(0, "Pod %s does not start: %s: %s", pod.Name, last.Reason, last.Message)
	}
	return nil
}

// Destroy implements sdk.Compute.
func (d *Driver) Destroy(ctx context.Context, id string, grace time.Duration) error {
	t, err := d.target()
	if err != nil || !isID(id) {
		return err
	}
	return d.changes.Do(ctx, id, func() error {
		if _, err := t.read(ctx, id); err != nil { // without the server, nothing changes
			return err
		}
		if err := statedir.MarkDestroyed(t.dir, id); err != nil {
			return err
		}
		return t.remove(ctx, id, grace)
	})
}

// remove deletes the objects of an instance. It waits until the kubelet confirms that the container has ended.
func (t *target) remove(ctx context.Context, id string, grace time.Duration) error {
	o, err := t.read(ctx, id)
	if err != nil || !o.exists() {
		return err
	}
	if o.pod != nil {
		if grace > 0 {
			grace += stopDelayOf(o.pod)
		}
		// The kubelet does not shorten a grace period that has begun, so it is never longer than the instance's own.
		seconds := min(*graceSeconds(grace), max(1, *o.pod.Spec.TerminationGracePeriodSeconds))
		options := metav1.DeleteOptions{GracePeriodSeconds: &seconds, Preconditions: &metav1.Preconditions{UID: &o.pod.UID}}
		if err := t.pods.Delete(ctx, id, options); err != nil {
			return err
		}
		if err := t.awaitDeletion(ctx, o.pod, grace+4*stuckAfter); err != nil {
			return err
		}
	}
	if err := t.secrets.DeleteAll(ctx, labelInstance+"="+t.secretLabel(id)); err != nil || o.owner == nil {
		return err
	}
	return t.owners.Delete(ctx, id, metav1.DeleteOptions{})
}

func (t *target) awaitDeletion(ctx context.Context, deleted *corev1.Pod, limit time.Duration) error {
	for poll, began := newPoll(), time.Now(); poll.Wait(ctx) == nil; {
		pod, err := t.pods.Get(ctx, deleted.Name)
		if pod == nil || pod.UID != deleted.UID {
			return err
		}
		if time.Since(began) > limit {
			return sdk.Unavailable(0,
				"Pod %s is still terminating on node %s (finalizers: %q); if the node is down for good, delete the node",
				pod.Name, pod.Spec.NodeName, pod.Finalizers)
		}
	}
	return ctx.Err()
}
