package compute

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// stage is how far the scripts of the seed have come. They report it through a port. A guest that does not run them
// would serve all the same, and write its data to a disk that is removed with it (I11).
type stage int

const (
	stageNone       stage = iota
	stagePrepared         // it has its volumes and files
	stageConfigured       // cloud-init has ended without an error
)

// neededStage returns the stage from which a guest has all that is declared for it.
func (p *plan) neededStage() stage {
	switch {
	case p.hasUserData():
		return stageConfigured
	case len(p.spec.Volumes)+len(p.spec.Mounts) > 0, p.image.Process != nil:
		return stagePrepared
	}
	return stageNone
}

func (m *machine) reportedStage() stage {
	report, _ := os.ReadFile(filepath.Join(m.record.Dir, preparedFile)) // without it, nothing is proven
	switch {
	case bytes.Contains(report, []byte("configured")):
		return stageConfigured
	case bytes.Contains(report, []byte("prepared")):
		return stagePrepared
	}
	return stageNone
}

// waitsFor says what awaitGuest waits for.
func (m *machine) waitsFor() string {
	switch {
	case !m.record.Started:
		return "libvirt to start the guest"
	case m.record.needsAddress():
		return "the guest to get an address by DHCP"
	case m.reportedStage() == stageNone && m.record.HasUnits:
		return "the guest to boot"
	case m.reportedStage() == stageNone:
		return "the guest to mount its volumes and take its files or user_data: its image needs cloud-init, or must run " +
			"the scripts of the disk cidata"
	}
	return "cloud-init to finish user_data in the guest"
}

// awaitGuest waits until a guest may get requests, or has ended.
func (t *target) awaitGuest(ctx context.Context, m *machine) error {
	if m.record.needsAddress() {
		if err := t.awaitAddress(ctx, m); err != nil {
			return err
		}
	}

	for m.record.Awaits != stageNone {
		var ended bool
		err := t.call(ctx, readTimeout, func(api *libvirt.Libvirt) (err error) {
			ended, err = hasEnded(api, m.domain)
			if ended || err != nil {
				return err
			}
			return t.checkStage(api, m)
		})
		if err != nil || ended {
			return err
		}
		if err := retry.Pause(ctx, stateEvery); err != nil {
			return err
		}
	}
	return nil
}

// checkStage records that a guest has reached its stage. The time counts from its creation, over all calls of Create.
func (t *target) checkStage(api *libvirt.Libvirt, m *machine) error {
	limit := time.Duration(t.config.AddressTimeout)
	isLate := time.Since(m.record.Created) > limit
	reported := m.reportedStage()
	if isLate && reported == stageNone {
		if m.record.HasUnits {
			return sdk.InvalidConfig("", "the guest has not booted within %s (address_timeout)%s",
				limit, lastConsoleLine(m.record.Dir))
		}
		return sdk.InvalidConfig("", "the guest has not taken its volumes, files or user_data within %s (address_timeout): "+
			"its image needs cloud-init with the data source NoCloud, or must run the scripts of the disk cidata%s",
			limit, lastConsoleLine(m.record.Dir))
	}

	// user_data may run a server that never ends, so a late guest needs only its volumes and files.
	if !isLate && reported < m.record.Awaits {
		return nil
	}
	m.record.Awaits = stageNone
	return ignoreDone(m.saveRecord(api)) // a short command may have ended the guest
}
