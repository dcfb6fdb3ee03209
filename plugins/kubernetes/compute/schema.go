package compute

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

var targetSchema = slices.Concat(kube.Schema, sdk.Schema{
	{
		Name: "pull_secrets", Type: cty.List(cty.String),
		Doc: "Secrets of the namespace with credentials of registries. Default: those of the service account.",
	},
	{
		Name: "plain_registries", Type: cty.List(cty.String),
		Doc: "Registries without TLS, as host:port. Those on the loopback interface need no entry.",
	},
	{
		Name: "health", Type: cty.String, Default: cty.StringVal("instard"),
		Doc: "Who checks the health of new Pods: instard, which must reach them, or kubelet.",
	},
	{
		Name: "stop_delay", Type: cty.String, Default: cty.StringVal("5s"),
		Doc: "Time for which an evicted Pod keeps serving before SIGTERM, while it leaves its routes. At most 1m.",
	},
	{Name: "node_selector", Type: cty.Map(cty.String), Doc: "Labels that the node of every Pod must have."},
	{Name: "allowed_service_accounts", Type: cty.List(cty.String), Doc: "Service accounts that services may use."},
	{Name: "node_address", Type: cty.String, Doc: "IP address at which Pods reach this machine, to call other services."},
	{
		Name: "host_volumes", Type: cty.Bool, Default: cty.False,
		Doc: "Allow volumes whose source is a directory. Every node must have it, for example by NFS.",
	},
	{
		Name: "split_logs", Type: cty.Bool, Default: cty.False,
		Doc: "Read stdout and stderr separately. The cluster needs the feature gate PodLogsQuerySplitStreams.",
	},
})

type targetConfig struct {
	kube.Config
	PullSecrets     []string          `json:"pull_secrets"`
	PlainRegistries []string          `json:"plain_registries"`
	NodeSelector    map[string]string `json:"node_selector"`
	ServiceAccounts []string          `json:"allowed_service_accounts"`
	NodeAddress     netip.Addr        `json:"node_address"`
	HostVolumes     bool              `json:"host_volumes"`
	SplitLogs       bool              `json:"split_logs"`
	Health          string            `json:"health"`
	StopDelay       metav1.Duration   `json:"stop_delay"`
}

var workloadSchema = sdk.Schema{
	{
		Name: "command", Type: cty.List(cty.String),
		Doc: "Arguments of the image's entrypoint, or program and arguments. Default: those of the image.",
	},
	{
		Name: "entrypoint", Type: cty.List(cty.String),
		Doc: "Program and first arguments, which replace the image's entrypoint.",
	},
	{Name: "working_dir", Type: cty.String, Doc: "Absolute path of the working directory. Default: that of the image."},
	{Name: "user", Type: cty.Number, Doc: "Number of the user. Default: that of the image."},
	{
		Name: "group", Type: cty.Number, Doc: "Number of the group, which also owns the volumes. Default: that of the image.",
	},
	{Name: "read_only", Type: cty.Bool, Default: cty.False, Doc: "Make the root file system read-only."},
	{
		Name: "scratch", Type: cty.List(cty.String),
		Doc: "Absolute paths of empty, writable directories that end with the instance.",
	},
	{Name: "cap_drop", Type: cty.List(cty.String), Doc: "Capabilities to remove, or ALL."},
	{
		Name: "service_account", Type: cty.String,
		Doc: "Service account whose token the Pod gets. The target must allow it. Default: no token.",
	},
	{
		Name: "node_selector", Type: cty.Map(cty.String),
		Doc: "Labels that the Pod's node must have, in addition to those of the target.",
	},
	{Name: "tolerations", Type: cty.List(cty.String), Doc: "Taints that the Pod tolerates, as KEY[=VALUE][:EFFECT]."},
	{Name: "labels", Type: cty.Map(cty.String), Doc: "Labels of the Pod. Names that begin with instar. are reserved."},
	{
		Name: "annotations", Type: cty.Map(cty.String),
		Doc: "Annotations of the Pod. Names that begin with instar. are reserved.",
	},
}

type workloadConfig struct {
	Command        []string            `json:"command"`
	Entrypoint     []string            `json:"entrypoint"`
	WorkingDir     string              `json:"working_dir"`
	User           *int64              `json:"user"`
	Group          *int64              `json:"group"`
	ReadOnly       bool                `json:"read_only"`
	Scratch        []string            `json:"scratch"`
	CapDrop        []corev1.Capability `json:"cap_drop"`
	ServiceAccount string              `json:"service_account"`
	NodeSelector   map[string]string   `json:"node_selector"`
	Tolerations    []string            `json:"tolerations"`
	Labels         map[string]string   `json:"labels"`
	Annotations    map[string]string   `json:"annotations"`
}

// check refuses what the target does not allow. The API server validates the rest.
func (w *workloadConfig) check(target *targetConfig) error {
	if w.ServiceAccount != "" && !slices.Contains(target.ServiceAccounts, w.ServiceAccount) {
		return sdk.InvalidConfig("service_account",
			"the target does not allow %q; an administrator can %s", w.ServiceAccount,
			setting.Allow("allowed_service_accounts", w.ServiceAccount))
	}
	for key, value := range w.NodeSelector {
		if fixed, ok := target.NodeSelector[key]; ok && fixed != value {
			return sdk.InvalidConfig("node_selector", "the target requires %s=%s", key, fixed)
		}
	}
	for attribute, values := range map[string]map[string]string{"labels": w.Labels, "annotations": w.Annotations} {
		for key := range values {
			if strings.HasPrefix(key, reservedPrefix) {
				return sdk.InvalidConfig(attribute, "%q: names that begin with %s are reserved", key, reservedPrefix)
			}
		}
	}
	for attribute, dirs := range map[string][]string{"scratch": w.Scratch, "working_dir": {cmp.Or(w.WorkingDir, "/")}} {
		for _, dir := range dirs {
			if !path.IsAbs(dir) {
				return sdk.InvalidConfig(attribute, "%q is not an absolute path", dir)
			}
		}
	}
	return nil
}
