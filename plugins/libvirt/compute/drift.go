package compute

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// hardware describes the parts of a running domain that libvirt can change, by the name of the part. The whole
// definition cannot be compared, because a new version of libvirt adds elements to it.
type hardware map[string]string

func hardwareOf(d *libvirtxml.Domain) hardware {
	h := hardware{
		"memory":       fmt.Sprint(d.Memory.Value),
		"processors":   fmt.Sprint(cmp.Or(d.VCPU.Current, d.VCPU.Value)),
		"host devices": fmt.Sprint(len(d.Devices.Hostdevs)),
		"lifecycle":    d.OnPoweroff + " " + d.OnReboot + " " + d.OnCrash,
		"CPU limit":    "", "disks": "", "volumes": "", "network interfaces": "",
	}
	if tune := d.CPUTune; tune != nil {
		for _, quota := range []*libvirtxml.DomainCPUTuneQuota{tune.Quota, tune.GlobalQuota} {
			if quota != nil {
				h["CPU limit"] += fmt.Sprintln(quota.Value)
			}
		}
	}
	for _, disk := range d.Devices.Disks {
		h["disks"] += fmt.Sprintln(disk.Target.Dev)
		if disk.Source != nil && disk.Source.File != nil {
			h["disks"] += fmt.Sprintln(disk.Source.File.File)
		}
	}
	for _, shared := range d.Devices.Filesystems {
		if shared.Source != nil && shared.Source.Mount != nil {
			h["volumes"] += fmt.Sprintln(shared.Source.Mount.Dir)
		}
	}
	for _, i := range d.Devices.Interfaces {
		h["network interfaces"] += fmt.Sprintln(i.MAC.Address, networkOf(i.Source), i.Link != nil && i.Link.State == "down")
	}
	return h
}

func networkOf(source *libvirtxml.DomainInterfaceSource) string {
	switch {
	case source != nil && source.Network != nil:
		return source.Network.Network
	case source != nil && source.Bridge != nil:
		return source.Bridge.Bridge
	}
	return ""
}

// drift returns a sentence for each change of a running machine.
func (m *machine) drift() (changes []string) {
	if id := m.definition.ID; id != nil && *id != int(m.record.Boot) {
		changes = append(changes, "the virtual machine was stopped and started again")
	}
	if m.isPausedBy(libvirt.DomainPausedIoerror) {
		changes = append(changes, "QEMU has paused the virtual machine after an error of its disk; the storage may be full")
	}
	now := hardwareOf(&m.definition)
	for _, part := range slices.Sorted(maps.Keys(m.record.Hardware)) {
		if value, known := now[part]; known && value != m.record.Hardware[part] {
			changes = append(changes, "the definition of its "+part+" has changed")
		}
	}
	return changes
}

func (m *machine) fingerprint(changes []string) string {
	return fmt.Sprintf("sha256:%x",
		sha256.Sum256(fmt.Appendln(nil, m.definition.UUID, m.record.Image, m.record.Hardware, changes)))
}
