// Package acme is the leader's reconciler for the certificates of routes. It orders them from a certificate authority by ACME,
// renews them before they expire, and publishes the answers to HTTP-01 challenges, which the traffic nodes serve. The nodes read new
// certificates from the state: a renewal needs neither a rollout nor a new generation of the route.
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
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	principal = "controller"
	// resyncInterval is the longest time between two reconciliations without a change of the state.
	resyncInterval = 10 * time.Minute
	// maxParallel is the maximum number of hosts whose certificates are ordered at the same time.
	maxParallel = 4
	// renewalInfoInterval is the time between two requests for the ACME renewal information of a certificate, if the authority sets no other.
	renewalInfoInterval = 6 * time.Hour
)

// Sealer encrypts and decrypts values of secrets; core/cluster/secrets implements it.
type Sealer interface {
	Seal(ctx context.Context, value *core.SecretValue, data []byte) error
	Open(ctx context.Context, value *core.SecretValue) ([]byte, error)
	Lost(value *core.SecretValue) bool
}

// Config is what a Controller needs.
type Config struct {
	State     *state.State
	Sealer    Sealer
	Authority Authority
	Version   string           // of instard; it is in the User-Agent for the authority
	Now       func() time.Time // nil: time.Now
	Logger    hclog.Logger     // nil: none
}

// Controller orders and renews certificates. It runs on the leader.
type Controller struct {
	Config
	log    hclog.Logger
	client *acme.Client

	managing bool // the last reconcile found a route that needs a certificate

	accounts sync.Mutex // held while an account is read or registered

	mu            sync.Mutex
	busy          map[string]bool      // hosts with work in progress
	renewalInfoAt map[string]time.Time // by host: when to request the renewal information next
	postponed     map[string]postponed // by host
	workEnded     chan struct{}        // receives when the work for a host has ended
}

// New makes a Controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger, busy: map[string]bool{}, renewalInfoAt: map[string]time.Time{}, workEnded: make(chan struct{}, 1)}
	c.postponed = map[string]postponed{}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("certificates")
	c.client = config.Authority.newClient(config.Version)
	return c
}

// Run reconciles until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	var orders sync.WaitGroup
	defer orders.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	backoff := retry.Backoff{First: time.Second, Most: time.Minute}
	for {
		watch.Take()
		wait, err := c.reconcile(ctx, &orders)
		if err == nil {
			backoff.Reset()
		} else if ctx.Err() == nil {
			wait = backoff.Next()
			c.log.Warn("certificates cannot be reconciled, retrying", "in", wait, "error", err)
		}
		timer := time.NewTimer(wait)
		for waiting := true; waiting; {
			select {
			case <-ctx.Done():
				timer.Stop()
				return ctx.Err()
			case <-timer.C:
				waiting = false
			case <-c.workEnded:
				waiting = false
			case <-watch.Changed():
				waiting = !c.needsReconcile(c.State.View(), watch.Take())
			}
		}
		timer.Stop()
	}
}

// needsReconcile reports whether changes may require a new certificate or other challenge routes.
func (c *Controller) needsReconcile(view *state.View, changes []state.Change) bool {
	return slices.ContainsFunc(changes, func(change state.Change) bool {
		switch change.Kind {
		case core.KindCertificate, core.KindRecovery, core.KindCluster:
			return true
		case core.KindRoute: // reconcile reads all routes, so without certificates other routes must not cause it
			route, _ := state.Routes.Get(view, change.ID)
			return c.managing || route.IsChallenge() || route.Spec.TLS.IsManaged()
		case core.KindRollout:
			rollout, _ := state.Rollouts.Get(view, change.ID)
			revision, _ := state.Revisions.Get(view, core.RevisionID(rollout.Service, rollout.To))
			return c.managing || slices.ContainsFunc(revision.Spec.Routes, func(r core.RouteSpec) bool { return r.TLS.IsManaged() })
		case core.KindRouteStatus: // a challenge route may have been removed at all traffic targets
			status, _ := state.RouteStatuses.Get(view, change.ID)
			route, there := state.Routes.Get(view, status.Route)
			return there && route.IsChallenge() && route.Removed
		}
		return false
	})
}

// reconcile updates the challenge routes, starts the orders that are due, and returns the time until the next call.
func (c *Controller) reconcile(ctx context.Context, orders *sync.WaitGroup) (time.Duration, error) {
	view := c.State.View()
	if state.IsFrozen(view) || !state.HasLevel(view, core.LevelDelivery) {
		return resyncInterval, nil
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
			c.startWork(orders, host, func() { c.orderCertificate(ctx, host, accounts[host]) })
		} else if wait = min(wait, orderAt.Sub(now)); !infoAt.After(now) {
			c.startWork(orders, host, func() { c.updateRenewalTime(ctx, host) })
		} else {
			wait = min(wait, infoAt.Sub(now))
		}
	}
	return max(wait, time.Millisecond), nil
}

// findOrderTime returns the time when the next certificate for a host must be ordered. It may be in the past.
func (c *Controller) findOrderTime(r state.Reader, known *core.HostCertificate) time.Time {
	at := known.Renew
	value, there := state.SecretValues.Get(r, core.SecretValueID(core.CertificateSecret(known.Host), known.Value))
	switch {
	case known.Value == 0, !there, c.Sealer.Lost(&value):
		at = time.Time{}
	case c.Authority.Directory != "" && known.Authority != c.Authority.Directory: // for example after a change from a staging environment
		at = time.Time{}
	}
	if again := c.nextAttempt(r, known); again.After(at) {
		return again
	}
	return at
}

// startWork runs work for a host in the background, unless the host is busy or too many others are: reconcile runs again when
// their work ends.
func (c *Controller) startWork(orders *sync.WaitGroup, host string, work func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[host] || len(c.busy) >= maxParallel {
		return
	}
	c.busy[host] = true
	orders.Go(func() {
		work()
		c.mu.Lock()
		delete(c.busy, host)
		c.mu.Unlock()
		select {
		case c.workEnded <- struct{}{}:
		default:
		}
	})
}

// findRenewalInfoTime returns the time when the renewal information of a certificate must be requested next.
func (c *Controller) findRenewalInfoTime(known *core.HostCertificate, now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, there := c.renewalInfoAt[known.Host]
	if !there { // random, so that a new leader does not request all of them at once
		at = now.Add(time.Duration(rand.Int64N(int64(renewalInfoInterval)))) //nolint:gosec // no secret
		c.renewalInfoAt[known.Host] = at
	}
	return at
}

// deleteUnused deletes certificates that have expired and that no route uses. Valid ones are kept for services that are declared again.
func (c *Controller) deleteUnused(ctx context.Context) error {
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
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "certificate.forget", Reason: "no route uses it"}, func(tx *state.Tx) error {
		for _, host := range unused(tx) {
			state.Certificates.Delete(tx, host)
			c.destroyValues(tx, core.CertificateSecret(host), 0)
		}
		return nil
	})
	return err
}

// destroyValues marks all values of a certificate as destroyed, except the one with the number keep. The voters then delete their keys.
func (c *Controller) destroyValues(tx *state.Tx, secret string, keep int) {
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
