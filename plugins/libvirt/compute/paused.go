package compute

import (
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk/serve"
)

func (m *machine) isPausedBy(reason libvirt.DomainPausedReason) bool {
	return m.state == libvirt.DomainPaused && libvirt.DomainPausedReason(m.reason) == reason
}

// endIfStorageFull kills a machine that QEMU has paused because its overlay cannot grow, and updates m. QEMU never
// resumes it. As drift it would stay until its replacement serves, and hold the space that the replacement needs.
func (t *target) endIfStorageFull(api *libvirt.Libvirt, m *machine) {
	// An unproven guest may have its only data in its memory.
	mayEnd := slices.Contains(t.clusters, m.record.Cluster) && !m.isUnproven()
	if mayEnd && m.isPausedBy(libvirt.DomainPausedIoerror) {
		t.outOfSpace.Store(m.record.ID, true)
		if err := kill(api, m.domain); err != nil {
			serve.Logger("libvirt").Warn("cannot end a guest whose storage is full", "instance", m.record.ID, "error", err)
			return // it has drifted, and the next call tries again
		}
		m.state, m.reason = libvirt.DomainShutoff, int32(libvirt.DomainShutoffDestroyed)
	}

	_, m.isOutOfSpace = t.outOfSpace.Load(m.record.ID)
}

// isSuspended reports whether a guest was paused by hand after its start.
func (m *machine) isSuspended() bool {
	return m.isPausedBy(libvirt.DomainPausedUser) && !m.record.isCreating()
}
