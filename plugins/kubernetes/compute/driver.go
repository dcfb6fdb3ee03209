// Package compute runs each instance as a Pod.
//
// An object of the kind Instance owns the Pod and its Secrets. It is created first and deleted last, and it records
// that the Pod was created. So a Pod that was evicted is an exited instance, and is never created again. The state
// directory has only the cluster's generation and the destroyed ids.
package compute

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/kit/watch"
)

const (
	version    = "0.1.0"
	probeEvery = 3 * time.Second
)

// Driver is the compute driver kubernetes.
type Driver struct {
	configured atomic.Pointer[target]
	changes    kube.Serial
	health     watch.Health
	sources    sync.Map // of fetched images, by digest
}

// target is a configured namespace. Only its cache of labels changes.
type target struct {
	targetConfig
	name, cluster, dir string
	clusters           []string // all that the target was ever configured for
	client             *kube.Client
	owners             kube.Resource[owner]
	pods               kube.Resource[corev1.Pod]
	secrets            kube.Resource[corev1.Secret]
	nodeLabels         nodeLabels
}

// New returns a driver that is not configured yet.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (*Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "kubernetes", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeCluster,
		Doc: "Runs each instance as a Pod of an image that is pinned by its digest. Kubernetes never " +
			"restarts it: instar replaces it.",
		Capabilities: []sdk.Capability{
			sdk.CapCheck, sdk.CapLogs, sdk.CapUsage, sdk.CapVersions, sdk.CapCommand, sdk.CapSecrets, sdk.CapVolumes,
			sdk.CapEngineVolumes, sdk.CapReadiness, sdk.CapObstacles, sdk.CapContents, sdk.CapEvidence,
		},
		Target: targetSchema, Workload: workloadSchema, Guide: kube.Guide,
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
	if c.Health != "instard" && c.Health != byKubelet {
		return sdk.InvalidConfig("health", "%q is not valid: use instard or kubelet", c.Health)
	}
	if delay := c.StopDelay.Duration; delay < 0 || delay > time.Minute {
		return sdk.InvalidConfig("stop_delay", "%s is not between 0s and 1m", delay)
	}
	for _, name := range c.PullSecrets {
		if !kube.IsName(name) {
			return sdk.InvalidConfig("pull_secrets", "%q is not a valid name of a Secret", name)
		}
	}
	return nil
}

// Configure implements sdk.Driver.
func (d *Driver) Configure(_ context.Context, req sdk.ConfigureRequest) (err error) {
	t := &target{name: req.Target, cluster: req.Cluster, dir: req.StateDir}
	if err := t.decode(req.Config); err != nil {
		return err
	}
	t.client, err = kube.NewClient(t.Config)
	if err != nil {
		return err
	}
	if err := statedir.RaiseGeneration(t.dir, req.Cluster, req.Generation); err != nil {
		return err
	}
	t.clusters, err = statedir.Clusters(t.dir)
	if err != nil {
		return err
	}
	t.owners = kube.Namespaced[owner](t.client, "/apis/"+ownerType.APIVersion, "instances")
	t.pods = kube.Namespaced[corev1.Pod](t.client, "/api/v1", "pods")
	t.secrets = kube.Namespaced[corev1.Secret](t.client, "/api/v1", "secrets")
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
		h := sdk.Health{
			Attributes: map[string]string{
				"server": t.client.Server, "namespace": t.Namespace, sdk.NodeAddress: sdk.NoNodeAddress,
			},
		}
		if t.NodeAddress.IsValid() {
			h.Attributes[sdk.NodeAddress] = t.NodeAddress.String()
		}
		if err = t.checkSetup(ctx); err == nil {
			h.Capacity, err = t.readCapacity(ctx)
		}
		if err == nil {
			h.Attributes[sdk.Identity], err = t.client.Identity(ctx)
		}
		h.Healthy = err == nil
		if h.Healthy && t.lacksUsage(ctx) {
			h.Attributes[sdk.UnsupportedUsage] = usageRemedy
		}
		if err != nil {
			h.Reason = err.Error()
		}
		return h
	}, report)
}

func (t *target) checkSetup(ctx context.Context) error {
	_, err := t.owners.Version(ctx)
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("the API server %s does not know the kind Instance: run `kubectl apply -f "+
			"examples/kubernetes/setup.yaml`", t.client.Server)
	}
	if err == nil {
		_, err = t.readDefaultAccount(ctx)
	}
	return err
}

// readDefaultAccount reads the service account that every namespace has.
func (t *target) readDefaultAccount(ctx context.Context) (*corev1.ServiceAccount, error) {
	account, err := kube.Namespaced[corev1.ServiceAccount](t.client, "/api/v1", "serviceaccounts").Get(ctx, "default")
	if err == nil && account == nil {
		err = sdk.Unavailable(0, "no namespace named %q: run `kubectl create namespace %[1]s`", t.Namespace)
	}
	return account, err
}

// readCapacity returns the smallest quotas of the namespace. It does not subtract what other Pods use, because the
// daemon stores each change of the capacity. The API server refuses a Pod that does not fit.
func (t *target) readCapacity(ctx context.Context) (sdk.Resources, error) {
	quotas, err := kube.Namespaced[corev1.ResourceQuota](t.client, "/api/v1", "resourcequotas").List(ctx, nil)
	var room sdk.Resources
	lower := func(known, limit int64) int64 { return max(1, min(cmp.Or(known, limit), limit)) } // 0 means unknown
	for _, quota := range quotas {
		if len(quota.Spec.Scopes) > 0 || quota.Spec.ScopeSelector != nil {
			continue // it limits only some Pods
		}
		for name, limit := range quota.Spec.Hard {
			switch name {
			case corev1.ResourceCPU, corev1.ResourceRequestsCPU, corev1.ResourceLimitsCPU:
				room.CPU = lower(room.CPU, limit.MilliValue())
			case corev1.ResourceMemory, corev1.ResourceRequestsMemory, corev1.ResourceLimitsMemory:
				room.Memory = lower(room.Memory, limit.Value())
			}
		}
	}
	return room, err
}
