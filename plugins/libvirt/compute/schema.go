package compute

import (
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

const doc = "Each instance is a virtual machine of libvirt and QEMU on this node. It boots a pinned image: " +
	"a disk with cloud-init, or a container image with a kernel."

var targetSchema = sdk.Schema{
	{Name: "socket", Type: cty.String, Doc: "Unix socket of libvirtd or virtqemud. By default the one in /run/libvirt."},
	{
		Name: "storage", Type: cty.String, Default: cty.StringVal("/var/lib/libvirt/images/instar"),
		Doc: "Directory for images, disks and logs. QEMU's user must be able to enter it.",
	},
	{
		Name: "accelerator", Type: cty.String, Default: cty.StringVal("auto"),
		Doc: "kvm, emulation, or auto: KVM if a test machine runs with it, otherwise emulation.",
	},
	{
		Name: "network", Type: cty.String,
		Doc: "Name of a libvirt network for the guests. Without network and bridge, each guest has QEMU's NAT with " +
			"forwarded ports.",
	},
	{
		Name: "bridge", Type: cty.String,
		Doc: "Name of a bridge of this node for the guests. They need qemu-guest-agent, which reports their address.",
	},
	{
		Name: "address_timeout", Type: cty.String, Default: cty.StringVal("5m"),
		Doc: "Time in which a guest must get its address on a network or bridge, and take its volumes, files and user_data.",
	},
	{
		Name: "address", Type: cty.String, Default: cty.StringVal("127.0.0.1"),
		Doc: "IPv4 address of this node on which forwarded ports listen.",
	},
	{
		Name: "port_range", Type: cty.String, Default: cty.StringVal("61000-65535"),
		Doc: "Ports of this node for forwarding.",
	},
	{Name: "max_image_size", Type: cty.String, Default: cty.StringVal("64GiB"), Doc: "Largest size of an unpacked image."},
	{
		Name: "registry_config", Type: cty.String,
		Doc: "File in the format of Docker's config.json, with credentials or credential helpers of registries.",
	},
	{Name: "insecure_registries", Type: cty.List(cty.String), Doc: "Registries without TLS, as host:port."},
}

var workloadSchema = sdk.Schema{
	{
		Name: "command", Type: cty.List(cty.String), InSandbox: sdk.SandboxKeep,
		Doc: "Program and arguments that the guest runs. The instance exits with it. It replaces the CMD of a container " +
			"image; on a disk, it runs as root.",
	},
	{
		Name: "user_data", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Configuration for cloud-init: a #cloud-config document or a script.",
	},
	{
		Name: "disk_size", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Size of the guest's disk, such as 20GiB. By default that of the image.",
	},
	{Name: "uefi", Type: cty.Bool, Default: cty.False, InSandbox: sdk.SandboxKeep, Doc: "Boot with UEFI instead of BIOS."},
	{
		Name: "kernel_args", Type: cty.String, InSandbox: sdk.SandboxKeep,
		Doc: "Further arguments for an image with a separate kernel.",
	},
}

// targetConfig is a decoded target block.
type targetConfig struct {
	Socket             string     `json:"socket"`
	Storage            string     `json:"storage"`
	Accelerator        string     `json:"accelerator"`
	Network            string     `json:"network"`
	Bridge             string     `json:"bridge"`
	AddressTimeout     duration   `json:"address_timeout"`
	Address            netip.Addr `json:"address"`
	PortRange          portRange  `json:"port_range"`
	MaxImageSize       byteSize   `json:"max_image_size"`
	RegistryConfig     string     `json:"registry_config"`
	InsecureRegistries []string   `json:"insecure_registries"`
}

// workload is a decoded compute block.
type workload struct {
	Command    []string `json:"command"`
	UserData   string   `json:"user_data"`
	DiskSize   byteSize `json:"disk_size"`
	UEFI       bool     `json:"uefi"`
	KernelArgs string   `json:"kernel_args"`
}

func (c *targetConfig) check() error {
	switch {
	case c.Socket != "" && !filepath.IsAbs(c.Socket):
		return sdk.InvalidConfig("socket", "%q is not an absolute path (example: /run/libvirt/libvirt-sock)", c.Socket)
	case !filepath.IsAbs(c.Storage):
		return sdk.InvalidConfig("storage", "%q is not an absolute path", c.Storage)
	case c.RegistryConfig != "" && !filepath.IsAbs(c.RegistryConfig):
		return sdk.InvalidConfig("registry_config", "%q is not an absolute path", c.RegistryConfig)
	case !slices.Contains([]string{"auto", "kvm", "emulation"}, c.Accelerator):
		return sdk.InvalidConfig("accelerator", "%q is not valid; use auto, kvm or emulation", c.Accelerator)
	case c.Network != "" && c.Bridge != "":
		return sdk.InvalidConfig("bridge", "set either network or bridge, not both")
	case !c.Address.Is4() || c.Address.IsUnspecified():
		return sdk.InvalidConfig("address", "it must be one IPv4 address of this node (example: 127.0.0.1)")
	}
	return nil
}

// isForwarding reports whether guests have QEMU's NAT, and no address of their own.
func (c *targetConfig) isForwarding() bool { return c.Network == "" && c.Bridge == "" }

type duration time.Duration

func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	if err != nil || parsed <= 0 {
		return fmt.Errorf("%q is not a valid duration (example: 5m)", text)
	}
	*d = duration(parsed)
	return nil
}

type byteSize int64

func (s *byteSize) UnmarshalText(text []byte) error {
	parsed, err := humanize.ParseBytes(string(text))
	if err != nil || parsed == 0 || parsed > math.MaxInt64 {
		return fmt.Errorf("%q is not a valid size (example: 20GiB)", text)
	}
	*s = byteSize(parsed)
	return nil
}

type portRange struct{ first, last int }

func (r *portRange) UnmarshalText(text []byte) error {
	from, to, _ := strings.Cut(string(text), "-")
	r.first, _ = strconv.Atoi(strings.TrimSpace(from)) // out of range if it fails
	r.last, _ = strconv.Atoi(strings.TrimSpace(to))
	if r.first < 1024 || r.last < r.first || r.last > math.MaxUint16 {
		return fmt.Errorf("%q is not a range of ports from 1024 to 65535 (example: 61000-65535)", text)
	}
	return nil
}
