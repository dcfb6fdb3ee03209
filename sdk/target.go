package sdk

import (
	"context"
	"encoding/json"
)

// TargetChecker is an optional part of a Driver. It needs no capability.
type TargetChecker interface {
	// CheckTarget returns InvalidConfig for a configuration that Configure would refuse. It works without Configure,
	// changes nothing, and does not call the backend. "instard validate" calls it.
	CheckTarget(ctx context.Context, config json.RawMessage) error
}

// Attributes of Health that a driver with ScopeCluster sets while it is healthy.
const (
	// Identity names the backend, without secrets: "account 123456789012 in eu-central-1". It is equal on two nodes
	// exactly if they reach the same instances or routes, and it stays so in later versions of the driver. The lease of
	// the target moves only between such nodes. Without it, the daemon compares their configurations, except for
	// sensitive attributes.
	Identity = "identity"
	// FormerIdentity is an earlier Identity of which the target still reaches everything. With it, a driver can change
	// its Identity without an operator.
	FormerIdentity = "identity.former"
)
