package policy

import (
	"time"

	"github.com/instarhq/instar/core"
)

// Question is the input of an evaluation: a change of services, or services as they run.
type Question struct {
	Now time.Time
	// Change is the change that the services are part of. nil: the services run already. Then policies that mention
	// `change` or `previous` are skipped.
	Change     *Change
	Services   []Service
	Nodes      []core.Node            // sorted by name
	Exceptions []core.PolicyException // those that have ended are ignored
}

// Verbs are the ways to change a service. return goes back to a checkpoint.
var Verbs = []string{"apply", "scale", "rollback", "return", "autoscale"}

// Change describes who changes services, and how.
type Change struct {
	Verb      string // one of Verbs
	Principal string // "token:ci"
	Role      core.AccessRole
	Reason    string // as the principal has given it
}

// Service is a service for which policies are evaluated.
type Service struct {
	Name     string
	Declared State
	// Previous is what runs before the change. nil: the service is new.
	Previous *State
	// Differences are those between Previous and Declared, as spec.Diff lists them. For a new service they have all
	// attributes.
	Differences []core.Diff
	Instances   []core.Instance // the running ones
}

// State is a service with its declaration and its pinned artifact.
type State struct {
	Revision int // 0: the change will create it
	Count    int
	Spec     *core.Spec
	Scale    *core.ScaleSpec // nil: the count is fixed
	// Signatures are those of the artifact. nil: they were never searched.
	Signatures *core.Signatures
	// SignedBy are public keys in PEM that count as having signed the artifact. Only test cases set it.
	SignedBy []string
	// Sensitive reports which paths have values that are hidden from policies, as spec.Sensitive does. nil: none.
	Sensitive func(path string) bool
	// IsContainer: the compute driver has the capability "containers", so an image chooses the default user.
	IsContainer bool
	// Contents returns the vulnerabilities of the artifact. It is called only if a policy needs them. nil: they are not
	// known.
	Contents func() Contents
	// CopiesBehind is the number of copies of its volumes that are not current. It is 0 for what a change declares.
	CopiesBehind int
	// DrillAge is the time since the service last served in a drill. It is 0 for a new service.
	DrillAge core.Duration
}
