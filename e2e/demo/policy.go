package main

import (
	"context"
	"fmt"
)

// keepRules shows how a policy rejects a change, and how an exception allows it.
func keepRules(ctx context.Context, s *stage) error {
	if err := s.must(ctx, "policy", "apply", "-yes", "examples/policies/tickets.hcl"); err != nil {
		return err
	}
	if err := s.refuse(ctx, "version=2"); err != nil {
		return err
	}
	err := s.must(ctx, "policy", "except", "tickets", "shop", "-for", "1h",
		"-reason", "the owner of the shop has asked for it by phone")
	if err != nil {
		return err
	}
	if err := s.deploy(ctx, "version=2"); err != nil {
		return err
	}
	refused, err := s.node.API.Policy(ctx, "tickets", 0)
	if err != nil {
		return err
	}
	if len(refused.Refusals) != 1 || len(refused.Exceptions) != 1 {
		return fmt.Errorf("the log has %d refusals and %d exceptions, want one of each",
			len(refused.Refusals), len(refused.Exceptions))
	}
	return s.must(ctx, "policy", "show", "tickets")
}
