package compute

import (
	"path/filepath"
	"strings"

	"libvirt.org/go/libvirtxml"

	"github.com/instarhq/instar/plugins/libvirt/seed"
)

const architecture = "x86_64"

// The files in the directory of an instance. The last four are also the names of the guest's ports.
const (
	overlayFile  = "disk.qcow2"
	consoleFile  = "console"
	stdoutFile   = "stdout"
	stderrFile   = "stderr"
	statusFile   = "status"
	preparedFile = "prepared"
)

// cpuPeriod is the period of a CPU limit in microseconds. The kernel's smallest quota is minQuota.
const (
	cpuPeriod = 100_000
	minQuota  = 1000
)

// baseDomain returns a machine without devices. It boots once: a reboot ends it, as does a firmware that finds nothing
// to boot.
func baseDomain(name, domainType string, memory int64) *libvirtxml.Domain {
	d := &libvirtxml.Domain{
		Type: domainType, Name: name,
		Memory: &libvirtxml.DomainMemory{Value: uint(memory >> 20), Unit: "MiB"},
		OS: &libvirtxml.DomainOS{
			Type: &libvirtxml.DomainOSType{Type: "hvm", Arch: architecture, Machine: "q35"},
			BIOS: &libvirtxml.DomainBIOS{RebootTimeout: new(0)},
		},
		Features:   &libvirtxml.DomainFeatureList{ACPI: &libvirtxml.DomainFeature{}, APIC: &libvirtxml.DomainFeatureAPIC{}},
		CPU:        &libvirtxml.DomainCPU{Mode: "host-passthrough"},
		OnPoweroff: "destroy", OnReboot: "destroy", OnCrash: "destroy",
		Devices: &libvirtxml.DomainDeviceList{
			Controllers: []libvirtxml.DomainController{{Type: "usb", Model: "none"}},
			MemBalloon:  &libvirtxml.DomainMemBalloon{Model: "none"},
		},
	}
	if domainType != "kvm" {
		d.CPU.Mode = "maximum" // many distributions do not run on QEMU's default processor
	}
	return d
}

// defineDomain returns the definition of an instance, without its metadata.
func (t *target) defineDomain(p *plan, h *host) *libvirtxml.Domain {
	d := baseDomain(domainName(p.spec.Cluster, p.spec.ID), h.domainType(), p.memory)
	cpu := p.spec.Resources.CPU
	d.VCPU = &libvirtxml.DomainVCPU{Value: uint(max(1, (cpu+999)/1000))}
	if cpu%1000 != 0 {
		d.CPUTune = &libvirtxml.DomainCPUTune{
			Period: &libvirtxml.DomainCPUTunePeriod{Value: cpuPeriod},
			Quota:  &libvirtxml.DomainCPUTuneQuota{Value: max(minQuota, cpuPeriod*cpu/1000/int64(d.VCPU.Value))},
		}
	}
	if p.image.Kernel != "" {
		d.OS.Kernel, d.OS.Initrd = p.image.Kernel, p.image.Initramfs
		// The kernel's check of its timer fails by chance on a busy node.
		d.OS.Cmdline = strings.TrimSpace("console=ttyS0 panic=-1 no_timer_check " + p.workload.KernelArgs)
	}
	if p.workload.UEFI {
		d.OS.Firmware = "efi"
		d.OS.FirmwareInfo = &libvirtxml.DomainOSFirmwareInfo{
			Features: []libvirtxml.DomainOSFirmwareFeature{{Name: "secure-boot", Enabled: "no"}},
		}
	}
	d.Devices.Interfaces = []libvirtxml.DomainInterface{t.defineInterface(d.Name)}
	d.Devices.RNGs = []libvirtxml.DomainRNG{{
		Model:   "virtio",
		Backend: &libvirtxml.DomainRNGBackend{Random: &libvirtxml.DomainRNGBackendRandom{Device: "/dev/urandom"}},
	}}
	// With BIOS and without a video device, GRUB's gfxterm hangs.
	d.Devices.Videos = []libvirtxml.DomainVideo{{Model: libvirtxml.DomainVideoModel{Type: "vga"}}}
	addDisks(d, p)
	addVolumes(d, p)
	addOutputs(d, p.dir)
	return d
}

func addDisks(d *libvirtxml.Domain, p *plan) {
	source := func(path string) *libvirtxml.DomainDiskSource {
		return &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: path}}
	}
	if p.image.Disk != "" {
		d.Devices.Disks = append(d.Devices.Disks, libvirtxml.DomainDisk{
			Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: "qcow2", Discard: "unmap"},
			Source: source(filepath.Join(p.dir, overlayFile)),
			// AppArmor and SELinux allow only the files of the definition. The empty element ends the chain.
			BackingStore: &libvirtxml.DomainDiskBackingStore{
				Format: &libvirtxml.DomainDiskFormat{Type: p.image.DiskFormat}, Source: source(p.image.Disk),
				BackingStore: &libvirtxml.DomainDiskBackingStore{},
			},
			Target: &libvirtxml.DomainDiskTarget{Dev: "vda", Bus: "virtio"},
		})
	}
	// The seed is not a CD-ROM, because the kernels of some cloud images have no driver for SATA.
	d.Devices.Disks = append(d.Devices.Disks, libvirtxml.DomainDisk{
		Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: "raw"}, Source: source(p.seedPath),
		Target: &libvirtxml.DomainDiskTarget{Dev: "vdb", Bus: "virtio"}, ReadOnly: &libvirtxml.DomainDiskReadOnly{},
	})
}

func addVolumes(d *libvirtxml.Domain, p *plan) {
	for n, v := range p.spec.Volumes {
		shared := libvirtxml.DomainFilesystem{
			AccessMode: "passthrough", Driver: &libvirtxml.DomainFilesystemDriver{Type: "virtiofs"},
			Source: &libvirtxml.DomainFilesystemSource{Mount: &libvirtxml.DomainFilesystemSourceMount{Dir: v.Source}},
			Target: &libvirtxml.DomainFilesystemTarget{Dir: seed.VolumeTag(n)},
			Binary: &libvirtxml.DomainFilesystemBinary{XAttr: "on"},
		}
		if v.ReadOnly {
			shared.ReadOnly = &libvirtxml.DomainFilesystemReadOnly{}
		}
		d.Devices.Filesystems = append(d.Devices.Filesystems, shared)
	}
	if len(p.spec.Volumes) > 0 { // virtiofsd needs access to the memory of the guest
		d.MemoryBacking = &libvirtxml.DomainMemoryBacking{
			MemorySource: &libvirtxml.DomainMemorySource{Type: "memfd"},
			MemoryAccess: &libvirtxml.DomainMemoryAccess{Mode: "shared"},
		}
	}
}

// addOutputs adds the serial console, the ports of the command, and that of the guest agent. The command cannot use the
// console, because the guest's login prompt disconnects other programs from it.
func addOutputs(d *libvirtxml.Domain, dir string) {
	d.Devices.Serials = []libvirtxml.DomainSerial{{
		Source: &libvirtxml.DomainChardevSource{Pty: &libvirtxml.DomainChardevSourcePty{}}, // for virsh console
		Log:    &libvirtxml.DomainChardevLog{File: filepath.Join(dir, consoleFile)},
	}}
	add := func(name string, source libvirtxml.DomainChardevSource) {
		d.Devices.Channels = append(d.Devices.Channels, libvirtxml.DomainChannel{
			Source: &source, Target: &libvirtxml.DomainChannelTarget{VirtIO: &libvirtxml.DomainChannelTargetVirtIO{Name: name}},
		})
	}
	for _, name := range []string{stdoutFile, stderrFile, statusFile, preparedFile} {
		add("org.instar."+name, libvirtxml.DomainChardevSource{
			File: &libvirtxml.DomainChardevSourceFile{Path: filepath.Join(dir, name)},
		})
	}
	add("org.qemu.guest_agent.0", libvirtxml.DomainChardevSource{UNIX: &libvirtxml.DomainChardevSourceUNIX{Mode: "bind"}})
}
