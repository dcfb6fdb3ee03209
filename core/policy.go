package core

import (
	"fmt"
	"time"
)

// The kinds of objects that policies use.
const (
	KindPolicy    Kind = "policy"           // Policy, by name
	KindException Kind = "policy_exception" // PolicyException, by its id
	KindViolation Kind = "policy_violation" // PolicyViolation, by ViolationID
	KindRefusal   Kind = "policy_refusal"   // PolicyRefusal, by RefusalID
	KindPolicySet Kind = "policy_set"       // PolicySet, by PolicySetID
)

// Policy is a rule for services. It never changes: another declaration is the next version, and the log keeps all
// versions.
type Policy struct {
	Format   int        `json:"format"`
	Name     string     `json:"name"`
	Version  int        `json:"version"` // 1, 2, 3…
	Digest   Digest     `json:"digest"`  // of Spec
	Spec     PolicySpec `json:"spec"`
	Declared time.Time  `json:"declared"`
	By       string     `json:"by"`
	// Deleted is when the policy was deleted; zero: it is in force. A later policy of the same name continues the
	// version numbers.
	Deleted time.Time `json:"deleted,omitzero"`
}

// PolicySpec is what a policy declares. It has Require or Rule.
type PolicySpec struct {
	Level PolicyLevel `json:"level"`
	// a condition in CEL: which services and changes it is about; empty: all
	Applies string      `json:"applies,omitempty"`
	Require string      `json:"require,omitempty"` // a condition in CEL that must hold
	Rule    *PolicyRule `json:"rule,omitempty"`    // a built-in rule that must hold
	Message string      `json:"message,omitempty"` // the text of a violation; empty: that of the rule
}

// PolicyLevel determines what happens to a change that violates a policy.
type PolicyLevel string

// The levels.
const (
	PolicyObserves PolicyLevel = "observe" // it is recorded
	PolicyWarns    PolicyLevel = "warn"    // it is recorded, and the caller gets a warning
	PolicyDenies   PolicyLevel = "deny"    // it is refused
)

// PolicyRule is a built-in rule with its options. Each rule uses some of them.
type PolicyRule struct {
	Name       string    `json:"name"`                 // "pinned", "registries", "no-root": policy.Rules has all
	Registries []string  `json:"registries,omitempty"` // sorted
	Drivers    []string  `json:"drivers,omitempty"`    // sorted
	Keys       []string  `json:"keys,omitempty"`       // public keys, PEM
	MaxAge     Duration  `json:"max_age,omitempty"`
	Least      int       `json:"least,omitempty"`
	Most       Resources `json:"most,omitzero"` // of an instance
	// Severity, Grace, Fixable, Exploited and Known select the vulnerabilities that count.
	Severity  AdvisorySeverity `json:"severity,omitempty"` // the least
	Grace     Duration         `json:"grace,omitempty"`    // time for which a vulnerability may be known
	Fixable   bool             `json:"fixable,omitempty"`
	Exploited bool             `json:"exploited,omitempty"`
	Known     bool             `json:"known,omitempty"`   // missing knowledge counts as a violation
	Verbs     []string         `json:"verbs,omitempty"`   // changes that a freeze holds back, sorted
	Windows   []PolicyWindow   `json:"windows,omitempty"` // sorted by name
	// Derived: the signatures of its parent count for an artifact that a patch has derived. Since LevelKeeping.
	Derived bool `json:"derived,omitempty"`
}

// PolicyWindow is a period that repeats every week, or occurs once.
type PolicyWindow struct {
	Name string `json:"name"`
	From string `json:"from"` // "Fri 16:00", or "2026-12-19 18:00"
	To   string `json:"to"`
	Zone string `json:"zone"` // of the IANA database; default UTC
}

// PolicyException lets a service violate a policy for some time.
type PolicyException struct {
	Format  int       `json:"format"`
	ID      string    `json:"id"`
	Policy  string    `json:"policy"`
	Service string    `json:"service"`
	Since   time.Time `json:"since"`
	Until   time.Time `json:"until"`
	By      string    `json:"by"`
	Reason  string    `json:"reason"`
}

// PolicyViolation records that a running service violates a policy. It is deleted when the service complies again.
type PolicyViolation struct {
	Format    int         `json:"format"`
	Policy    string      `json:"policy"`
	Version   int         `json:"version"` // of the policy
	Service   string      `json:"service"`
	Revision  int         `json:"revision"`
	Level     PolicyLevel `json:"level"`
	Message   string      `json:"message"`
	Since     time.Time   `json:"since"`
	Exception string      `json:"exception,omitempty"` // the id of the exception that allows it
}

// PolicyRefusal is the newest change of a service that a policy has refused, for each principal. The log has older
// ones. A repeated refusal is written at most once an hour.
type PolicyRefusal struct {
	Format  int       `json:"format"`
	Policy  string    `json:"policy"`
	Version int       `json:"version"` // of the policy
	Service string    `json:"service"`
	Verb    string    `json:"verb"` // "service.apply"
	By      string    `json:"by"`
	Message string    `json:"message"`
	At      time.Time `json:"at"`
}

// RefusalID is the id of a refusal: "own-images/web/token:ci".
func RefusalID(policy, service, by string) string { return policy + "/" + service + "/" + by }

// PolicySet is written with each change of policies or exceptions. A transaction that depends on the result of policies
// requires that the next PolicySet does not exist, so it conflicts if they have changed.
type PolicySet struct {
	Format int       `json:"format"`
	Number int       `json:"number"` // 1, 2, 3…
	Since  time.Time `json:"since"`
}

// PolicySetID is the id of a policy set; ids are in the order of the numbers.
func PolicySetID(number int) string { return fmt.Sprintf("%09d", number) }

// ViolationID is the id of a violation: "own-images/web".
func ViolationID(policy, service string) string { return policy + "/" + service }

// PolicyVerdict is the result of a policy for a change, or for a running service.
type PolicyVerdict struct {
	Policy    string      `json:"policy"`
	Version   int         `json:"version"`
	Service   string      `json:"service"`
	Level     PolicyLevel `json:"level"`
	Message   string      `json:"message"`             // why the policy is violated
	Failure   string      `json:"failure,omitempty"`   // why it could not be evaluated, which counts as a violation
	Exception string      `json:"exception,omitempty"` // the id of the exception that allows it
	// Standing: the running service violates the policy, too. Scaling and rollbacks are not refused for that.
	Standing bool `json:"standing,omitempty"`
}

// Refuses reports whether a change with this verdict is refused.
func (v *PolicyVerdict) Refuses() bool {
	return v.Level == PolicyDenies && v.Exception == "" && !v.Standing
}

// Sentence describes the verdict: `policy "own-images" refuses the change: images come from registry.example`.
func (v *PolicyVerdict) Sentence() string {
	why := v.Message
	if v.Failure != "" {
		why = "it cannot be evaluated, which counts as a violation: " + v.Failure
	}
	switch {
	case v.Exception != "":
		return fmt.Sprintf("policy %q is violated, which exception %s allows: %s", v.Policy, v.Exception, why)
	case v.Refuses():
		return fmt.Sprintf("policy %q refuses the change: %s", v.Policy, why)
	case v.Standing:
		return fmt.Sprintf("policy %q was violated before, and still is: %s", v.Policy, why)
	}
	return fmt.Sprintf("policy %q is violated: %s", v.Policy, why)
}
