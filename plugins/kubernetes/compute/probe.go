package compute

import (
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/instarhq/instar/sdk"
)

// A Pod with this annotation and value has the health check of its service as its readiness probe.
const (
	annotationHealth = "instar.health"
	byKubelet        = "kubelet"
)

// addCheck makes the health check the readiness probe. It refuses what a probe cannot do.
func (p *plan) addCheck() error {
	if len(p.spec.Checks) == 0 {
		return nil
	}

	const prefix = `the target has health = "kubelet", and `
	check := p.spec.Checks[0]
	switch {
	case len(p.spec.Checks) > 1:
		return sdk.InvalidConfig("health", prefix+"a container has only one readiness probe: keep one health block")
	case check.Type != "http" && check.Type != "tcp":
		return sdk.InvalidConfig("health", prefix+`supports only health "http" and health "tcp"`)
	case len(check.Status) > 0:
		return sdk.InvalidConfig("health.status", prefix+"a probe always accepts 200 to 399: remove status")
	}

	probe := &corev1.Probe{
		PeriodSeconds: int32(*graceSeconds(check.Interval)), TimeoutSeconds: int32(*graceSeconds(check.Timeout)),
		FailureThreshold: int32(check.Failures),
	}
	p.container.ReadinessProbe, p.pod.Annotations[annotationHealth] = probe, byKubelet
	port := intstr.FromInt32(int32(p.ports[check.Port]))
	if check.Type == "tcp" {
		probe.TCPSocket = &corev1.TCPSocketAction{Port: port}
		return nil
	}

	get := &corev1.HTTPGetAction{Port: port, Path: check.Path}
	for _, name := range slices.Sorted(maps.Keys(check.Headers)) {
		get.HTTPHeaders = append(get.HTTPHeaders, corev1.HTTPHeader{Name: name, Value: check.Headers[name]})
	}
	probe.HTTPGet = get
	return nil
}

// readiness reads the condition of the Pod, because that of its container does not change when its node is lost.
func (o objects) readiness() *sdk.Readiness {
	r := &sdk.Readiness{Checked: o.metadata().Annotations[annotationHealth] == byKubelet}
	r.Ready = slices.ContainsFunc(o.pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
	if !r.Ready {
		r.Reason = fmt.Sprintf("its Pod is not ready: see `kubectl -n %s describe pod %s`", o.pod.Namespace, o.pod.Name)
	}
	return r
}

// addStopDelay keeps an evicted Pod serving until its routes have changed. That is useless if no other instance can
// take its requests.
func (p *plan) addStopDelay(delay time.Duration) {
	if delay == 0 || !p.spec.Overlaps || len(p.ports) == 0 {
		return
	}
	sleep := &corev1.SleepAction{Seconds: *graceSeconds(delay)}
	p.container.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: sleep}}
	*p.pod.Spec.TerminationGracePeriodSeconds += sleep.Seconds
}

// stopDelayOf returns the part of a Pod's grace period that passes before SIGTERM.
func stopDelayOf(pod *corev1.Pod) time.Duration {
	for _, c := range pod.Spec.Containers {
		hasHook := c.Lifecycle != nil && c.Lifecycle.PreStop != nil
		if c.Name == containerName && hasHook && c.Lifecycle.PreStop.Sleep != nil {
			return time.Duration(c.Lifecycle.PreStop.Sleep.Seconds) * time.Second
		}
	}
	return 0
}

// submit sends the Pod to the server. One before Kubernetes 1.30 refuses the stop delay, and gets the Pod without it.
func (p *plan) submit(send func(*corev1.Pod) error) error {
	err := send(p.pod)
	if sdk.CodeOf(err) != sdk.CodeInvalidConfig || p.container.Lifecycle == nil {
		return err
	}
	p.container.Lifecycle = nil
	return send(p.pod)
}
