package compute

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

const (
	// stateEvery is how often the driver checks whether a domain has ended.
	stateEvery = 50 * time.Millisecond
	// pressEvery is how often the driver presses the power button. A guest that is still booting misses it.
	pressEvery = 2 * time.Second
)

// withAllState makes libvirt remove what would otherwise prevent the removal of a domain.
const withAllState = libvirt.DomainUndefineNvram | libvirt.DomainUndefineManagedSave |
	libvirt.DomainUndefineSnapshotsMetadata | libvirt.DomainUndefineCheckpointsMetadata

// Destroy implements shell.Target.
func (t *target) Destroy(ctx context.Context, id string, grace time.Duration) error {
	if !statedir.IsID(id) {
		return nil
	}
	unlock, err := t.IDs.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	defer t.changes.Add(1)
	m, err := t.find(ctx, id)
	if err != nil {
		return err
	}
	err = statedir.Destroy(t.StateDir, id, func() error { return t.stopAndRemove(ctx, id, m, grace) })
	return durable.Explain(err, t.StateDir)
}

// stopAndRemove ends an instance. m is nil if it has no domain.
func (t *target) stopAndRemove(ctx context.Context, id string, m *machine, grace time.Duration) error {
	if m != nil && m.isUnproven() {
		m.examineMounts() // while virtiofsd runs
	}

	canShutDown := m != nil && (m.state == libvirt.DomainRunning || m.isSuspended())
	if canShutDown && grace > 0 {
		err := t.call(ctx, grace+changeTimeout, func(api *libvirt.Libvirt) error {
			if m.isSuspended() {
				if err := api.DomainResume(m.domain); err != nil && !isAnswer(err) {
					return err
				}
			}
			return shutDown(ctx, api, m.domain, grace)
		})
		if err != nil {
			return err
		}
	}
	return t.remove(ctx, id)
}

// shutDown asks a guest to power off, and waits until it has, or until the grace period is over.
func shutDown(ctx context.Context, api *libvirt.Libvirt, domain libvirt.Domain, grace time.Duration) error {
	var pressed time.Time
	for deadline := time.Now().Add(grace); time.Now().Before(deadline); {
		if time.Since(pressed) > pressEvery {
			pressed = time.Now()
			if err := api.DomainShutdownFlags(domain, libvirt.DomainShutdownAcpiPowerBtn); err != nil && !isAnswer(err) {
				return err
			}
		}
		if err := retry.Pause(ctx, stateEvery); err != nil {
			return err
		}
		if ended, err := hasEnded(api, domain); ended || err != nil {
			return err
		}
	}
	return nil
}

func hasEnded(api *libvirt.Libvirt, domain libvirt.Domain) (bool, error) {
	active, err := api.DomainIsActive(domain)
	return active == 0, ignoreMissing(err)
}

// remove kills an instance's domain, and removes it and its files. It looks again afterwards, because libvirt may still
// have been starting the domain for an interrupted call.
func (t *target) remove(ctx context.Context, id string) error {
	var refusal error
	for range 4 {
		m, err := t.find(ctx, id)
		if err != nil {
			return err
		}
		if m == nil {
			t.outOfSpace.Delete(id)
			return errors.Join(t.seeds.Remove(id), durable.RemoveTree(t.instanceDir(id)))
		}
		err = t.call(ctx, changeTimeout, func(api *libvirt.Libvirt) error {
			if err := kill(api, m.domain); err != nil {
				return err
			}
			if err := m.setDiskAside(ctx); err != nil {
				return err
			}
			releaseLeases(ctx, api, m)
			refusal = api.DomainUndefineFlags(m.domain, withAllState)
			return ignoreDone(refusal)
		})
		if err != nil {
			return err
		}
		if err := t.removeOldFiles(&m.record); err != nil {
			return err
		}
	}
	return errors.Join(sdk.Unavailable(0, "libvirt has not removed the domain of %s", id), refusal)
}

// removeOldFiles removes the files of an instance that was created with another storage or data directory.
func (t *target) removeOldFiles(r *record) error {
	if r.Dir != t.instanceDir(r.ID) && filepath.Base(r.Dir) == r.ID {
		if err := durable.RemoveTree(r.Dir); err != nil {
			return err
		}
	}
	if r.StateDir == t.StateDir {
		return nil
	}
	seeds, err := inmemory.OpenShared(r.StateDir)
	if err != nil {
		return err
	}
	return seeds.Remove(r.ID)
}

func kill(api *libvirt.Libvirt, domain libvirt.Domain) error {
	return ignoreDone(api.DomainDestroy(domain))
}

// ignoreDone ignores the error for a domain that is already stopped or undefined.
func ignoreDone(err error) error {
	if hasCode(err, libvirt.ErrNoDomain, libvirt.ErrOperationInvalid) {
		return nil
	}
	return err
}
