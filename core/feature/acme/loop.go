package acme

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// resyncInterval is the longest time between two reconciliations without a change of the state.
	resyncInterval = 10 * time.Minute
	// maxParallel is the maximum number of hosts whose certificates are ordered at the same time.
	maxParallel = 4
	// renewalInfoInterval is the time between two requests for the ACME renewal information of a certificate, if the
	// authority sets no other.
	renewalInfoInterval = 6 * time.Hour
)

// controller orders and renews certificates. It runs on the leader.
type controller struct {
	*Feature
	log    hclog.Logger
	client *acme.Client
	term   *loop.Term

	managing bool // the last round found a route that needs a certificate

	accounts sync.Mutex // held while an account is read or registered

	mu            sync.Mutex
	renewalInfoAt map[string]time.Time // by host: when to request the renewal information next
	postponed     map[string]postponed // by host
}

func newController(f *Feature) *controller {
	return &controller{
		Feature: f, log: f.Logger.Named("certificates"), client: f.Authority.newClient(f.Version),
		renewalInfoAt: map[string]time.Time{}, postponed: map[string]postponed{},
	}
}

// Loops returns the loop over certificates.
func (f *Feature) Loops() []loop.Loop {
	return []loop.Loop{{
		Name: "certificates",
		Watches: []core.Kind{
			core.KindCertificate, core.KindCluster, core.KindRoute, core.KindRollout, core.KindRouteStatus,
		},
		Writes: []core.Kind{core.KindCertificate, core.KindSecretValue, core.KindRoute, core.KindRouteStatus},
		Every:  resyncInterval,
		Retry:  retry.Backoff{First: time.Second, Most: time.Minute}, RetryOnChange: true,
		ActsOutside: true,
		Start: func(term *loop.Term) loop.Reconciler {
			c := newController(f)
			c.term = term
			return c
		},
	}}
}

// Concerns reports whether a change may require a new certificate or other challenge routes.
func (c *controller) Concerns(view *state.View, change state.Change) bool {
	switch change.Kind {
	case core.KindRoute: // a round reads all routes, so without certificates other routes must not cause one
		route, _ := state.Routes.Get(view, change.ID)
		return c.managing || route.IsChallenge() || route.Spec.TLS.IsManaged()
	case core.KindRollout:
		rollout, _ := state.Rollouts.Get(view, change.ID)
		revision, _ := state.Revisions.Get(view, core.RevisionID(rollout.Service, rollout.To))
		isManaged := func(r core.RouteSpec) bool { return r.TLS.IsManaged() }
		return c.managing || slices.ContainsFunc(revision.Spec.Routes, isManaged)
	case core.KindRouteStatus: // a challenge route may have been removed at all traffic targets
		status, _ := state.RouteStatuses.Get(view, change.ID)
		route, there := state.Routes.Get(view, status.Route)
		return there && route.IsChallenge() && route.Removed
	}
	return true
}

// Round updates the challenge routes, starts the orders that are due, and returns the time until the next one is.
func (c *controller) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	view := c.State.View()
	if !state.HasLevel(view, core.LevelDelivery) {
		return 0, nil
	}
	managed := state.ManagedRoutes(view)
	c.managing = len(managed) > 0
	if err := c.updateChallengeRoutes(ctx, managed); err != nil {
		return 0, err
	}
	if err := c.deleteUnused(ctx); err != nil {
		return 0, err
	}
	accounts := map[string]string{} // e-mail addresses by host
	slices.SortFunc(managed, func(a, b core.RouteSpec) int { return strings.Compare(b.Name, a.Name) })
	for i := range managed {
		accounts[managed[i].Host] = managed[i].TLS.ACME // if routes of one host differ, the route whose name sorts first wins
	}
	now, wait := c.Now(), resyncInterval
	for _, host := range slices.Sorted(maps.Keys(accounts)) {
		known, _ := state.Certificates.Get(view, host)
		orderAt := c.findOrderTime(view, &known)
		if infoAt := c.findRenewalInfoTime(&known, now); !orderAt.After(now) {
			c.startWork(host, func(ctx context.Context) { c.orderCertificate(ctx, host, accounts[host]) })
		} else if wait = min(wait, orderAt.Sub(now)); !infoAt.After(now) {
			c.startWork(host, func(ctx context.Context) { c.updateRenewalTime(ctx, host) })
		} else {
			wait = min(wait, infoAt.Sub(now))
		}
	}
	return max(wait, time.Millisecond), nil
}

// findOrderTime returns the time when the next certificate for a host must be ordered. It may be in the past.
func (c *controller) findOrderTime(r state.Reader, known *core.HostCertificate) time.Time {
	at := known.Renew
	value, there := state.SecretValues.Get(r, core.SecretValueID(core.CertificateSecret(known.Host), known.Value))
	switch {
	case known.Value == 0, !there, c.Sealer.Lost(&value):
		at = time.Time{}
	case c.Authority.Directory != "" && !c.Authority.hasIssued(known):
		// for example after a change from a staging environment
		at = time.Time{}
	}
	if again := c.nextAttempt(r, known); again.After(at) {
		return again
	}
	return at
}

// startWork runs work for a host as a job, unless the host is busy or too many others are. The end of a job causes
// another round.
func (c *controller) startWork(host string, work func(context.Context)) {
	if len(c.term.Jobs.Running()) < maxParallel {
		c.term.Jobs.StartThen(host, work, c.term.Wake)
	}
}

// findRenewalInfoTime returns the time when the renewal information of a certificate must be requested next.
func (c *controller) findRenewalInfoTime(known *core.HostCertificate, now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, there := c.renewalInfoAt[known.Host]
	if !there { // random, so that a new leader does not request all of them at once
		at = now.Add(time.Duration(rand.Int64N(int64(renewalInfoInterval)))) //nolint:gosec // no secret
		c.renewalInfoAt[known.Host] = at
	}
	return at
}

// deleteUnused deletes certificates that have expired and that no route uses. Valid ones are kept for services that are
// declared again.
func (c *controller) deleteUnused(ctx context.Context) error {
	unused := func(r state.Reader) (hosts []string) {
		for host, known := range state.Certificates.All(r) {
			if !known.Valid(c.Now()) && len(state.CertificateRoutes(r, host)) == 0 {
				hosts = append(hosts, host)
			}
		}
		return hosts
	}
	if len(unused(c.State.View())) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbCertificateForget.By(loop.Principal, "no route uses it"),
		func(tx *state.Tx) error {
			for _, host := range unused(tx) {
				state.Certificates.Delete(tx, host)
				c.destroyValues(tx, core.CertificateSecret(host), 0)
			}
			return nil
		})
	return err
}

// destroyValues marks all values of a certificate as destroyed, except the one with the number keep. The voters then
// delete their keys.
func (c *controller) destroyValues(tx *state.Tx, secret string, keep int) {
	for id, v := range state.SecretValues.Prefix(tx, secret+"/") {
		switch {
		case v.Number == keep:
		case v.Destroyed.IsZero():
			v.Destroyed, v.Sealed = c.Now().UTC().Round(0), nil
			state.SecretValues.Put(tx, id, v)
		case v.Number < keep-1:
			state.SecretValues.Delete(tx, id) // the voters have deleted its key already
		}
	}
}
