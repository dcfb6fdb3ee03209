package acme

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
)

// DNS is a way to publish the answers to challenges of the type dns-01. It has either a Command or a Server.
type DNS struct {
	Zones       []string      // the domains of its hosts, in lower case and without final dot
	Server      string        // host:port, for updates by RFC 2136
	KeyFile     string        // with the TSIG key for Server
	Command     []string      // gets the arguments present or cleanup, the name of the record, and its value
	Propagation time.Duration // until all name servers have a new record
}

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
	*DNS
	zone string
	log  hclog.Logger
}

// Present implements acmez.Solver.
func (s *dnsSolver) Present(ctx context.Context, challenge acme.Challenge) error {
	err := s.change(ctx, challenge, true)
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "the DNS record %s cannot be set: %w", challenge.DNS01TXTRecordName(), err)
	}
	return nil
}

// Wait implements acmez.Waiter. It asks no name server, because a node on premises sees others than the authority.
func (s *dnsSolver) Wait(ctx context.Context, _ acme.Challenge) error {
	select {
	case <-time.After(s.Propagation):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CleanUp implements acmez.Solver. After a cancelled order it tries briefly, because no other leader knows the record.
func (s *dnsSolver) CleanUp(ctx context.Context, challenge acme.Challenge) error {
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
		defer cancel()
	}
	err := s.change(ctx, challenge, false)
	if err != nil {
		s.log.Warn("a DNS record cannot be removed", "name", challenge.DNS01TXTRecordName(), "error", err)
	}
	return err
}

func (s *dnsSolver) change(ctx context.Context, challenge acme.Challenge, add bool) error {
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	name, value := challenge.DNS01TXTRecordName()+".", challenge.DNS01KeyAuthorization()
	switch {
	case len(s.Command) == 0:
		return s.sendUpdate(ctx, name, value, add)
	case add:
		return s.runCommand(ctx, "present", name, value)
	}
	return s.runCommand(ctx, "cleanup", name, value)
}

// runCommand leaves the output out of its error, which all users can read: it may have the provider's credentials.
func (s *dnsSolver) runCommand(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, s.Command[0], slices.Concat(s.Command[1:], args)...)
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	output, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	s.log.Warn("the command for DNS has failed", "error", err, "output", string(output[max(0, len(output)-4096):]))
	return fmt.Errorf("%s: %w; its output is in the leader's log", s.Command[0], cmp.Or(ctx.Err(), err))
}
