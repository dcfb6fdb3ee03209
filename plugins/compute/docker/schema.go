package docker

import (
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

const (
	defaultEndpoint = "unix:///var/run/docker.sock"
	loopback        = "127.0.0.1"
)

// The values of the target's attribute mounts.
const (
	mountsAuto = "auto"
	mountsBind = "bind"
	mountsCopy = "copy"
)

var targetSchema = sdk.Schema{
	{
		Name: "endpoint", Type: cty.String, Default: cty.StringVal(defaultEndpoint),
		Doc: "Address of the engine's API: unix:///PATH, or tcp://HOST:PORT, which needs tls_ca, tls_cert and tls_key.",
	},
	{Name: "tls_ca", Type: cty.String, Doc: "PEM file of the CAs for the engine's certificate."},
	{Name: "tls_cert", Type: cty.String, Doc: "PEM file of the client's certificate."},
	{Name: "tls_key", Type: cty.String, Doc: "PEM file of the client's private key."},
	{
		Name: "address", Type: cty.String,
		Doc: "IP address of the engine's machine on which ports are published. Default: 127.0.0.1 for a unix socket, " +
			"otherwise the endpoint's host.",
	},
	{
		Name: "node_address", Type: cty.String,
		Doc: "IP address of this machine at which containers reach it, to call other services. Default: the gateway " +
			"of the default bridge for a unix socket, otherwise none.",
	},
	{
		Name: "port_range", Type: cty.String,
		Doc: "Range of published ports (example: 20000-29999). By default, the engine chooses.",
	},
	{
		Name: "registry_config", Type: cty.String,
		Doc: "File in the format of Docker's config.json, with credentials or credential helpers of registries. It " +
			"is read for every pull.",
	},
	{
		Name: "registry_environment", Type: cty.Map(cty.String), Sensitive: true,
		Doc: "Environment variables for credential helpers, such as AWS_PROFILE. They get only a few of the daemon's " +
			"variables, such as PATH and HOME.",
	},
	{
		Name: "mounts", Type: cty.String, Default: cty.StringVal(mountsAuto),
		Doc: "How config mounts get into containers: bind (files of this machine), copy (with the API), or auto " +
			"(bind for a unix socket, otherwise copy).",
	},
	{
		Name: "allowed_capabilities", Type: cty.List(cty.String),
		Doc: "Capabilities that services may add to the engine's defaults.",
	},
	{
		Name: "allowed_networks", Type: cty.List(cty.String),
		Doc: "Networks that services may use. Default: all except host.",
	},
	{
		Name: "allowed_log_options", Type: cty.List(cty.String),
		Doc: "Options of log drivers that services may set although they name files or sockets of the machine, such " +
			"as syslog-tls-ca-cert.",
	},
	{
		Name: "allowed_sysctls", Type: cty.List(cty.String),
		Doc: "Kernel parameters that services may set, such as net.core.somaxconn or net.*.",
	},
	{
		Name: "allowed_devices", Type: cty.List(cty.String),
		Doc: "Devices that services may use, such as /dev/dri or /dev/ttyUSB*.",
	},
	{
		Name: "allowed_gpus", Type: cty.List(cty.String),
		Doc: "GPUs that services may use: indexes, UUIDs, or all.",
	},
	{
		Name: "allowed_node_files", Type: cty.List(cty.String),
		Doc: "Files and sockets that services may mount. With :ro after the path, only read-only.",
	},
	{
		Name: "allowed_publish", Type: cty.List(cty.String),
		Doc: "Ports of the machine that services may publish, such as 25, 53/udp or 10000-10100/udp.",
	},
	{
		Name: "allowed_privileged", Type: cty.List(cty.String),
		Doc: "Services that may be root on the machine, such as watch-*. They may have privileged, host_namespaces, the " +
			"network host, and any file or directory in node_files.",
	},
	{Name: "log_driver", Type: cty.String, Doc: "Log driver for services without their own. Default: that of the engine."},
	{Name: "log_options", Type: cty.Map(cty.String), Doc: "Options of log_driver."},
}

var workloadSchema = sdk.Schema{
	{
		Name: "command", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Arguments of the image's entrypoint, or program and arguments. Default: those of the image.",
	},
	{
		Name: "entrypoint", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Program and first arguments, which replace the image's entrypoint.",
	},
	{
		Name: "user", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "User, or user:group, by name or number. Default: that of the image.",
	},
	{
		Name: "working_dir", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Absolute path of the working directory. Default: that of the image.",
	},
	{
		Name: "read_only", Type: cty.Bool, Default: cty.False, InSandbox: sdk.SandboxKeep,
		Doc: "Make the root file system read-only.",
	},
	{
		Name: "tmpfs", Type: cty.Map(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "File systems in memory: absolute paths with mount options such as size=64m,mode=1777.",
	},
	{
		Name: "cap_add", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep, AllowedBy: "allowed_capabilities",
		Doc: "Capabilities to add, such as NET_BIND_SERVICE. The target must allow those that are not defaults of " +
			"the engine.",
	},
	{
		Name: "cap_drop", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Capabilities to remove, or ALL.",
	},
	{
		Name: "no_new_privileges", Type: cty.Bool, Default: cty.True, InSandbox: sdk.SandboxKeep,
		Doc: "Prevent setuid programs from gaining privileges.",
	},
	{
		Name: "networks", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep, AllowedBy: "allowed_networks",
		Doc: "Networks of the engine. Ports are published from the first one. host and none cannot be combined with " +
			"others. Default: the default bridge.",
	},
	{
		Name: "labels", Type: cty.Map(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Labels of the container. Names that begin with instar. are reserved.",
	},
	{
		Name: "stop_signal", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Signal that stops the instance, such as SIGQUIT. Default: that of the image, or SIGTERM.",
	},
	{
		Name: "init", Type: cty.Bool, Default: cty.False, InSandbox: sdk.SandboxKeep,
		Doc: "Run an init process that forwards signals and reaps processes.",
	},
	{
		Name: "log_driver", Type: cty.String, InSandbox: sdk.SandboxDrop,
		Doc: "Log driver, such as local or journald. Default: that of the target.",
	},
	{
		Name: "log_options", Type: cty.Map(cty.String), InSandbox: sdk.SandboxDrop,
		Doc: "Options of log_driver, such as max-size.",
	},
	{
		Name: "immutable", Type: cty.Bool, Default: cty.False, InSandbox: sdk.SandboxKeep,
		Doc: "Every change of a file outside of tmpfs is drift, even by the program itself.",
	},
	{
		Name: "hostname", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Host name of the container. Default: its id.",
	},
	{
		Name: "extra_hosts", Type: cty.Map(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Entries for /etc/hosts: names with an IP address, or with host-gateway for the machine.",
	},
	{
		Name: "shm_size", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Size of /dev/shm, such as 256MiB. Default: that of the engine.",
	},
	{
		Name: "swap", Type: cty.Bool, InSandbox: sdk.SandboxKeep,
		Doc: "Allow as much swap as the limit of memory, which is the engine's own default.",
	},
	{
		Name: "mount_permissions", Type: cty.Map(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Owners and modes of mounted configs and secrets: absolute paths with UID:GID:MODE, such as 33:33:0640.",
	},
	{
		Name: "ulimits", Type: cty.Map(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Limits of processes, such as nofile: a number, or SOFT:HARD. -1 is no limit.",
	},
	{
		Name: "fill_volumes", Type: cty.Bool, InSandbox: sdk.SandboxKeep,
		Doc: "Copy the image's files and their owners into an empty volume without source. Not with Podman.",
	},
	{
		Name: "sysctls", Type: cty.Map(cty.String), InSandbox: sdk.SandboxKeep, AllowedBy: "allowed_sysctls",
		Doc: "Kernel parameters of the container. The target must allow them.",
	},
	{
		Name: "devices", Type: cty.List(cty.String), InSandbox: sdk.SandboxHardware,
		Doc: "Devices of the machine: PATH[:PATH-IN-CONTAINER][:rwm]. The target must allow them.",
	},
	{
		Name: "gpus", Type: cty.List(cty.String), InSandbox: sdk.SandboxHardware,
		Doc: "GPUs by index or UUID, or all. The target must allow them.",
	},
	{
		Name: "node_files", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep, AllowedBy: "allowed_node_files",
		Doc: "Files or sockets of the machine: PATH[:PATH-IN-CONTAINER][:ro]. The target must allow them.",
	},
	{
		Name: "publish", Type: cty.List(cty.String), InSandbox: sdk.SandboxDrop,
		Doc: "Ports of the machine that lead to the container without a route: [IP:]PORT:PORT-IN-CONTAINER[/udp]. " +
			"The target must allow them. Only one instance on a machine can have them.",
	},
	{
		Name: "privileged", Type: cty.Bool, InSandbox: sdk.SandboxPrivileged,
		Doc: "Give the container all capabilities and devices. The target must list the service in allowed_privileged.",
	},
	{
		Name: "host_namespaces", Type: cty.List(cty.String), InSandbox: sdk.SandboxPrivileged,
		Doc: "Namespaces that the container shares with the machine: pid, ipc, uts, cgroup. The target must list the " +
			"service in allowed_privileged.",
	},
}

// targetConfig is what targetSchema describes.
type targetConfig struct {
	Endpoint            string            `json:"endpoint"`
	CA                  string            `json:"tls_ca"`
	Certificate         string            `json:"tls_cert"`
	Key                 string            `json:"tls_key"`
	Address             ipAddress         `json:"address"`
	NodeAddress         ipAddress         `json:"node_address"`
	PortRange           portRange         `json:"port_range"`
	RegistryConfig      string            `json:"registry_config"`
	RegistryEnvironment map[string]string `json:"registry_environment"`
	Mounts              mountsMode        `json:"mounts"`
	AllowedCapabilities []capability      `json:"allowed_capabilities"`
	AllowedNetworks     []string          `json:"allowed_networks"`
	AllowedLogOptions   []string          `json:"allowed_log_options"`
	AllowedSysctls      []string          `json:"allowed_sysctls"`
	AllowedDevices      []string          `json:"allowed_devices"`
	AllowedGPUs         []string          `json:"allowed_gpus"`
	AllowedNodeFiles    []string          `json:"allowed_node_files"`
	AllowedPublish      []allowedPorts    `json:"allowed_publish"`
	AllowedPrivileged   []string          `json:"allowed_privileged"`
	LogDriver           string            `json:"log_driver"`
	LogOptions          map[string]string `json:"log_options"`
}

// workloadConfig is what workloadSchema describes.
type workloadConfig struct {
	Command         []string          `json:"command"`
	Entrypoint      []string          `json:"entrypoint"`
	User            string            `json:"user"`
	WorkingDir      string            `json:"working_dir"`
	ReadOnly        bool              `json:"read_only"`
	Tmpfs           map[string]string `json:"tmpfs"`
	CapAdd          []capability      `json:"cap_add"`
	CapDrop         []capability      `json:"cap_drop"`
	NoNewPrivileges bool              `json:"no_new_privileges"`
	Networks        []string          `json:"networks"`
	Labels          map[string]string `json:"labels"`
	StopSignal      signalName        `json:"stop_signal"`
	Init            bool              `json:"init"`
	LogDriver       string            `json:"log_driver"`
	LogOptions      map[string]string `json:"log_options"`
	Immutable       bool              `json:"immutable"`
	Hostname        string            `json:"hostname"`
	ExtraHosts      map[string]string `json:"extra_hosts"`
	ShmSize         string            `json:"shm_size"`
	Ulimits         map[string]string `json:"ulimits"`
	FillVolumes     bool              `json:"fill_volumes"`
	Sysctls         map[string]string `json:"sysctls"`
	Devices         []nodePath        `json:"devices"`
	GPUs            []string          `json:"gpus"`
	NodeFiles       []nodePath        `json:"node_files"`
	Publish         []fixedPorts      `json:"publish"`
	Privileged      bool              `json:"privileged"`
	HostNamespaces  []string          `json:"host_namespaces"`

	Swap             bool              `json:"swap"`
	MountPermissions map[string]string `json:"mount_permissions"`
}
