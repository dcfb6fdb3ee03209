package compute

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

const (
	containerName = "instance"
	firstPort     = 8080        // for ports without a number; each Pod has its own address
	maxVariable   = 128<<10 - 2 // the limit of Linux for name and value together
)

// plan has the objects of a new instance.
type plan struct {
	spec      sdk.InstanceSpec
	ports     map[string]int
	pod       *corev1.Pod
	container *corev1.Container
	secrets   []*corev1.Secret
}

// newPlan validates a spec and translates it. It does not call the server.
func (t *target) newPlan(spec sdk.InstanceSpec) (*plan, error) {
	if !isID(spec.ID) {
		return nil, sdk.InvalidConfig("id", "%.130q is not a valid name of a Pod (example: shop-1a2b)", spec.ID)
	}
	var w workloadConfig
	if err := sdk.Decode(workloadSchema, spec.Config, &w); err != nil {
		return nil, err
	}
	image, err := parseImage(spec.Artifact.Source)
	if err := cmp.Or(err, w.check(&t.targetConfig)); err != nil {
		return nil, err
	}
	p := &plan{spec: spec, ports: map[string]int{}, pod: t.newPod(spec, &w)}
	p.container = &p.pod.Spec.Containers[0]
	p.container.Image = image.Name() + "@" + spec.Artifact.Digest
	p.addPorts()
	p.addStopDelay(t.StopDelay.Duration)
	if t.Health == byKubelet {
		if err := p.addCheck(); err != nil {
			return nil, err
		}
	}

	id, err := json.Marshal(identity{
		spec.Cluster, spec.Generation, spec.Service, spec.Revision, spec.RevisionDigest, p.ports,
	})
	p.pod.Annotations[annotationIdentity] = string(id)
	for _, dir := range w.Scratch {
		p.mount(corev1.VolumeMount{MountPath: dir}, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
	}
	return p, cmp.Or(err, p.addCommand(&w), p.addEnv(), p.addVolumes(t.HostVolumes), p.addFiles())
}

func (p *plan) setOwner(uid types.UID) {
	p.pod.OwnerReferences = []metav1.OwnerReference{
		{APIVersion: ownerType.APIVersion, Kind: ownerType.Kind, Name: p.spec.ID, UID: uid, Controller: new(true)},
	}
}

func isID(id string) bool { return statedir.IsID(id) && kube.IsName(id) }

func merge(a, b map[string]string) map[string]string {
	both := map[string]string{}
	maps.Copy(both, a)
	maps.Copy(both, b)
	return both
}

// graceSeconds is never 0, which would delete the Pod's object while its container still runs.
func graceSeconds(grace time.Duration) *int64 { return new(max(1, int64(math.Ceil(grace.Seconds())))) }

func (t *target) newPod(spec sdk.InstanceSpec, w *workloadConfig) *corev1.Pod {
	revision := map[string]string{
		kube.LabelCluster: kube.LabelValue(spec.Cluster), kube.LabelTarget: kube.LabelValue(t.name),
		labelService: kube.LabelValue(spec.Service), labelRevision: strconv.Itoa(spec.Revision),
	}
	limits := corev1.ResourceList{} // the server copies them to the requests
	if spec.Resources.CPU > 0 {
		limits[corev1.ResourceCPU] = *resource.NewMilliQuantity(spec.Resources.CPU, resource.DecimalSI)
	}
	if spec.Resources.Memory > 0 {
		limits[corev1.ResourceMemory] = *resource.NewQuantity(spec.Resources.Memory, resource.BinarySI)
	}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: spec.ID, Labels: merge(w.Labels, revision), Annotations: merge(w.Annotations, nil),
		},
		Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: graceSeconds(spec.Grace),
			ServiceAccountName: w.ServiceAccount, AutomountServiceAccountToken: new(w.ServiceAccount != ""),
			EnableServiceLinks: new(false), // a Service named shop would set SHOP_PORT
			NodeSelector:       merge(w.NodeSelector, t.NodeSelector),
			SecurityContext: &corev1.PodSecurityContext{
				FSGroup: w.Group, SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			},
			TopologySpreadConstraints: []corev1.TopologySpreadConstraint{{
				MaxSkew: 1, TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.ScheduleAnyway,
				LabelSelector: &metav1.LabelSelector{MatchLabels: revision},
			}},
			Containers: []corev1.Container{{
				Name: containerName, WorkingDir: w.WorkingDir, Resources: corev1.ResourceRequirements{Limits: limits},
				SecurityContext: &corev1.SecurityContext{
					RunAsUser: w.User, RunAsGroup: w.Group, RunAsNonRoot: new(w.User != nil && *w.User != 0),
					ReadOnlyRootFilesystem:   &w.ReadOnly,
					AllowPrivilegeEscalation: new(false), Capabilities: &corev1.Capabilities{Drop: w.CapDrop},
				},
			}},
		},
	}
	for _, name := range t.PullSecrets {
		pod.Spec.ImagePullSecrets = append(pod.Spec.ImagePullSecrets, corev1.LocalObjectReference{Name: name})
	}
	for _, taint := range w.Tolerations {
		pair, effect, _ := strings.Cut(taint, ":")
		key, value, hasValue := strings.Cut(pair, "=")
		toleration := corev1.Toleration{Key: key, Value: value, Effect: corev1.TaintEffect(effect)}
		if !hasValue {
			toleration.Operator = corev1.TolerationOpExists
		}
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, toleration)
	}
	return pod
}

func (p *plan) addPorts() {
	taken := map[int]bool{0: true}
	for _, port := range p.spec.Ports {
		taken[port.Number] = true
	}
	for _, port := range p.spec.Ports {
		for next := firstPort; port.Number == 0; next++ {
			if !taken[next] {
				port.Number, taken[next] = next, true
			}
		}
		p.ports[port.Name] = port.Number
		if len(validation.IsValidPortName(port.Name)) > 0 {
			port.Name = "" // Kubernetes allows only 15 characters
		}
		p.container.Ports = append(p.container.Ports, corev1.ContainerPort{
			Name: port.Name, ContainerPort: int32(port.Number),
		})
	}
	if len(p.container.Ports) > 0 { // disruption budgets must not count a Pod that is still starting
		listens := &corev1.TCPSocketAction{Port: intstr.FromInt32(p.container.Ports[0].ContainerPort)}
		p.container.ReadinessProbe = &corev1.Probe{PeriodSeconds: 5, ProbeHandler: corev1.ProbeHandler{TCPSocket: listens}}
	}
}

// escape protects text from the kubelet, which replaces $(NAME) and $$.
func escape(text string) string { return strings.ReplaceAll(text, "$", "$$") }

func (p *plan) addCommand(w *workloadConfig) error {
	p.container.Command, p.container.Args = w.Entrypoint, w.Command
	if len(p.spec.Command) > 0 {
		p.container.Args = slices.Clone(p.spec.Command)
	}
	for attribute, words := range map[string][]string{"entrypoint": p.container.Command, "command": p.container.Args} {
		for n, word := range words {
			word, err := sdk.Expand(word, p.ports, p.spec.ID)
			if err != nil {
				return sdk.InvalidConfig(fmt.Sprintf("%s[%d]", attribute, n), "%w", err)
			}
			words[n] = escape(word)
		}
	}
	return nil
}

func (p *plan) addEnv() error {
	env := merge(p.spec.Env, map[string]string{
		"INSTAR_INSTANCE": p.spec.ID, "INSTAR_SERVICE": p.spec.Service, "INSTAR_REVISION": strconv.Itoa(p.spec.Revision),
	})
	for name, number := range p.ports {
		env["INSTAR_PORT_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = strconv.Itoa(number)
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		value, err := sdk.ExpandSecrets(env[name], p.ports, p.spec.ID, p.spec.Secrets)
		variable := corev1.EnvVar{Name: name}
		switch {
		case err != nil:
			return sdk.InvalidConfig("env."+name, "%w", err)
		case len(name)+len(value) > maxVariable || strings.ContainsRune(value, 0) || !utf8.ValidString(value):
			// The error of the container runtime would quote the value.
			return sdk.InvalidConfig("env."+name, "a variable must be text of less than 128 KiB; mount other data as a file")
		case sdk.NamesSecret(env[name]):
			variable.ValueFrom = &corev1.EnvVarSource{SecretKeyRef: p.store([]byte(value))}
		default:
			variable.Value = escape(value)
		}
		p.container.Env = append(p.container.Env, variable)
	}
	return nil
}

// store adds data to the last Secret of the instance, or to a new one if that is full.
func (p *plan) store(data []byte) *corev1.SecretKeySelector {
	size := len(data)
	if len(p.secrets) > 0 {
		for _, value := range p.secrets[len(p.secrets)-1].Data {
			size += len(value)
		}
	}
	if len(p.secrets) == 0 || size > corev1.MaxSecretSize {
		p.secrets = append(p.secrets, &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%s.%d", p.spec.ID, len(p.secrets))}, Immutable: new(true),
			Data: map[string][]byte{},
		})
	}
	secret := p.secrets[len(p.secrets)-1]
	key := strconv.Itoa(len(secret.Data))
	secret.Data[key] = append([]byte{}, data...)
	return &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: secret.Name}, Key: key}
}

func (p *plan) mount(at corev1.VolumeMount, source corev1.VolumeSource) {
	// The kubelet never starts a Pod that has two volumes of one claim.
	n := slices.IndexFunc(p.pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.EmptyDir == nil && reflect.DeepEqual(v.VolumeSource, source)
	})
	if n < 0 {
		n = len(p.pod.Spec.Volumes)
		p.pod.Spec.Volumes = append(p.pod.Spec.Volumes, corev1.Volume{
			Name: fmt.Sprintf("volume-%d", n), VolumeSource: source,
		})
	}
	at.Name = p.pod.Spec.Volumes[n].Name
	p.container.VolumeMounts = append(p.container.VolumeMounts, at)
}

// addFiles mounts each file by itself, so that the other files of the image's directory stay visible.
func (p *plan) addFiles() error {
	for _, m := range p.spec.Mounts {
		if !filepath.IsLocal(m.Path) {
			return sdk.InvalidConfig("mount.path", "%q is not a path inside the instance (example: etc/shop.json)", m.Path)
		}
		if len(m.Data) > corev1.MaxSecretSize {
			return sdk.InvalidConfig("mount", "%s has %d bytes, and Kubernetes allows 1 MiB; add it to the image",
				m.Path, len(m.Data))
		}
		mode := int32(cmp.Or(m.Mode, 0o444) & 0o777)
		switch hasGroup := p.pod.Spec.SecurityContext.FSGroup != nil; {
		case m.Secret && m.Mode == 0 && hasGroup:
			mode = 0o440
		case !hasGroup && !reflect.DeepEqual(p.container.SecurityContext.RunAsUser, new(int64(0))):
			mode |= 0o444 // root owns the file, and the program may be another user
		}
		stored := p.store(m.Data)
		p.mount(corev1.VolumeMount{MountPath: path.Join("/", m.Path), SubPath: "file", ReadOnly: true}, corev1.VolumeSource{
			Secret: &corev1.SecretVolumeSource{
				SecretName: stored.Name, Items: []corev1.KeyToPath{{Key: stored.Key, Path: "file", Mode: &mode}},
			},
		})
	}
	return nil
}

func (p *plan) addVolumes(allowDirectories bool) error {
	for _, v := range p.spec.Volumes {
		var source corev1.VolumeSource
		switch claim, isClaim := strings.CutPrefix(v.Source, "engine:"); {
		case isClaim && kube.IsName(claim):
			source.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}
		case !isClaim && allowDirectories && !v.Own:
			source.HostPath = &corev1.HostPathVolumeSource{Path: v.Source, Type: new(corev1.HostPathDirectory)}
		default:
			return sdk.InvalidConfig("volume.source",
				`the volume at %s must name a PersistentVolumeClaim (example: source = "engine:data")`, v.Path)
		}
		p.mount(corev1.VolumeMount{MountPath: path.Join("/", v.Path), ReadOnly: v.ReadOnly}, source)
	}
	return nil
}
