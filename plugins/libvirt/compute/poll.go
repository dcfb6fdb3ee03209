package compute

import (
	"context"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	pollEvery  = 250 * time.Millisecond
	driftEvery = 10 * time.Second
)

// poller lists instances for a caller that asks often. One request shows whether a domain has appeared, started or
// ended. The definitions are read only then, and regularly for drift.
type poller struct {
	domains   []libvirt.Domain
	changes   int64
	read      time.Time
	instances []sdk.Instance
}

func (p *poller) list(ctx context.Context, t *target) ([]sdk.Instance, error) {
	now := poller{changes: t.changes.Load(), read: time.Now()}
	err := t.call(ctx, readTimeout, func(api *libvirt.Libvirt) (err error) {
		now.domains, err = listDomains(api)
		return err
	})
	if err != nil {
		return nil, err
	}
	if now.changes != p.changes || !slices.Equal(now.domains, p.domains) || time.Since(p.read) > driftEvery {
		now.instances, err = t.list(ctx, t.clusters...)
		if err != nil {
			return nil, err
		}
		*p = now
	}
	return p.instances, nil
}

// Usage implements shell.Target.
func (t *target) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	if interval <= 0 {
		return sdk.InvalidConfig("interval", "it must be longer than 0s")
	}
	var p poller
	for {
		samples, err := p.sample(ctx, t.Current())
		if err != nil {
			return err
		}
		if err := report(samples); err != nil {
			return err
		}
		if err := retry.Pause(ctx, interval); err != nil {
			return err
		}
	}
}

// sample returns what the QEMU processes of the running instances use.
func (p *poller) sample(ctx context.Context, t *target) (samples []sdk.Usage, err error) {
	instances, err := p.list(ctx, t)
	if err != nil {
		return nil, err
	}
	running := map[string]string{} // ids by the name of the domain
	for _, i := range instances {
		if i.State == sdk.StateRunning {
			running[domainName(i.Cluster, i.ID)] = i.ID
		}
	}
	err = t.call(ctx, readTimeout, func(api *libvirt.Libvirt) error {
		for _, domain := range p.domains {
			if running[domain.Name] == "" {
				continue
			}
			u, err := readUsage(api, domain)
			if isAnswer(err) {
				continue // it has just ended
			}
			if err != nil {
				return err
			}
			u.ID = running[domain.Name]
			samples = append(samples, u)
		}
		return nil
	})
	return samples, err
}

func readUsage(api *libvirt.Libvirt, domain libvirt.Domain) (u sdk.Usage, err error) {
	_, _, _, _, u.CPUNanos, err = api.DomainGetInfo(domain)
	if err != nil {
		return u, err
	}
	u.At = time.Now()
	stats, err := api.DomainMemoryStats(domain, uint32(libvirt.DomainMemoryStatNr), 0)
	for _, stat := range stats {
		if stat.Tag == int32(libvirt.DomainMemoryStatRss) {
			u.Memory = int64(stat.Val) << 10
		}
	}
	return u, err
}
