package acme

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// DNS is a way to publish the answers to challenges of the type dns-01.
type DNS struct {
	Method      string
	Zones       []string      // the domains of its hosts, in lower case and without final dot
	Server      string        // host:port, for updates by RFC 2136
	KeyFile     string        // with the TSIG key for Server, or the token for Cloudflare
	Command     []string      // gets the arguments present or cleanup, the name of the record, and its value
	Propagation time.Duration // until all name servers have a new record
}

// The methods of a DNS.
const (
	methodCloudflare = "cloudflare"
	methodCommand    = "command"
	methodRFC2136    = "rfc2136"
)

// dnsTimeout is the timeout of one change of a record.
const dnsTimeout = 2 * time.Minute

// findDNS returns the DNS with the longest zone that contains a host, and that zone; nil: none does.
func (a *Authority) findDNS(host string) (found *DNS, longest string) {
	for i := range a.DNS {
		for _, zone := range a.DNS[i].Zones {
			if strings.HasSuffix("."+host, "."+zone) && len(zone) > len(longest) {
				found, longest = &a.DNS[i], zone
			}
		}
	}
	return found, longest
}

// dnsSolver publishes the answer to a challenge as a TXT record. A name and its wildcard have their records under one
// name, so it adds and removes single values. It implements acmez.Solver and acmez.Waiter.
type dnsSolver struct {
	authority *Authority
	home      challengeRecord // with the block and the zone of the host
	resolvers []string

	mu      sync.Mutex
	records map[string]challengeRecord // by value
}

// challengeRecord is a TXT record with the block that publishes it.
type challengeRecord struct {
	*DNS
	zone, name, value string

	http *http.Client
	log  hclog.Logger
}

func (c *controller) newDNSSolver(block *DNS, zone string) *dnsSolver {
	client := &http.Client{Transport: silence.Transport{}}
	return &dnsSolver{
		authority: &c.Authority, home: challengeRecord{DNS: block, zone: zone, http: client, log: c.log},
		resolvers: systemResolvers(), records: map[string]challengeRecord{},
	}
}

// Present implements acmez.Solver.
func (s *dnsSolver) Present(ctx context.Context, challenge acme.Challenge) error {
	record := s.home
	record.name, record.value = challenge.DNS01TXTRecordName()+".", challenge.DNS01KeyAuthorization()

	record, err := s.follow(ctx, record)
	if err == nil {
		s.mu.Lock()
		s.records[record.value] = record
		s.mu.Unlock()
		err = record.change(ctx, true)
	}
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "the DNS record %s cannot be set: %w",
			strings.TrimSuffix(record.name, "."), err)
	}
	return nil
}

// presented returns the record of a challenge, unless Present has failed before it has tried to publish one.
func (s *dnsSolver) presented(challenge acme.Challenge) (challengeRecord, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	record, exists := s.records[challenge.DNS01KeyAuthorization()]
	return record, exists
}

// Wait implements acmez.Waiter. It asks no name server, because a node on premises sees others than the authority.
func (s *dnsSolver) Wait(ctx context.Context, challenge acme.Challenge) error {
	record, _ := s.presented(challenge)
	select {
	case <-time.After(cmp.Or(record.DNS, s.home.DNS).Propagation):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CleanUp implements acmez.Solver. After a cancelled order it tries briefly, because no other leader knows the record.
func (s *dnsSolver) CleanUp(ctx context.Context, challenge acme.Challenge) error {
	record, exists := s.presented(challenge)
	if !exists {
		return nil
	}
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
		defer cancel()
	}

	err := record.change(ctx, false)
	if err != nil {
		record.log.Warn("a DNS record cannot be removed", "name", record.name, "error", err)
	}
	return err
}

func (r *challengeRecord) change(ctx context.Context, add bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, dnsTimeout, fmt.Errorf("it has not ended within %s", dnsTimeout))
	defer cancel()
	switch {
	case r.Method == methodCloudflare:
		return r.changeAtCloudflare(ctx, add)
	case r.Method == methodRFC2136:
		return r.sendUpdate(ctx, r.name, r.value, add)
	case add:
		return r.runCommand(ctx, "present", r.name, r.value)
	}
	return r.runCommand(ctx, "cleanup", r.name, r.value)
}

// runCommand leaves the output out of its error, which all users can read: it may have the provider's credentials.
func (r *challengeRecord) runCommand(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, r.Command[0], slices.Concat(r.Command[1:], args)...)
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	output, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	r.log.Warn("the command for DNS has failed", "error", err, "output", string(output[max(0, len(output)-4096):]))
	return fmt.Errorf("%s: %w; its output is in the leader's log", r.Command[0], cmp.Or(context.Cause(ctx), err))
}
