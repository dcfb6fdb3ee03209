package compliance

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/state"
)

// keptSets is how many policy sets are stored. A transaction that was evaluated with an older one has ended long ago.
const keptSets = 200

// MaxExceptionTime is the maximum duration of an exception, and of a decision about a vulnerability. A permanent
// exception belongs into the policy.
const MaxExceptionTime = 366 * 24 * time.Hour

// ActivePolicies returns the policies that are in force, sorted by name.
func ActivePolicies(r state.Reader) []core.Policy {
	var out []core.Policy
	for _, p := range state.Policies.All(r) {
		if p.Deleted.IsZero() {
			out = append(out, p)
		}
	}
	if p, is := PatchedAway(r); is {
		i, _ := slices.BinarySearchFunc(out, p.Name, func(o core.Policy, name string) int {
			return strings.Compare(o.Name, name)
		})
		out = slices.Insert(out, i, p)
	}
	return out
}

// CurrentSet returns the number of the newest policy set; 0: there never was a policy.
func CurrentSet(r state.Reader) int {
	newest := 0
	for _, s := range state.PolicySets.All(r) {
		newest = max(newest, s.Number)
	}
	return newest
}

// MarkChanged belongs into every transaction that changes the policies or exceptions in force. Transactions that were
// evaluated before and are not committed yet then fail with a conflict, and are evaluated again.
func MarkChanged(tx *state.Tx, now time.Time) {
	next := CurrentSet(tx) + 1
	state.PolicySets.Put(tx, core.PolicySetID(next), core.PolicySet{
		Format: core.Format, Number: next, Since: now.UTC().Round(0),
	})
	state.PolicySets.Delete(tx, core.PolicySetID(next-keptSets))
}

// RequireUnchanged makes a transaction fail with a conflict if policies or exceptions change before it is committed.
func RequireUnchanged(tx *state.Tx) {
	if state.CheckLevel(tx, "a policy", core.LevelPolicies) == nil {
		state.PolicySets.RequireAbsent(tx, core.PolicySetID(CurrentSet(tx)+1))
	}
}

// Evaluator evaluates policies. It keeps the last set that it has compiled. Safe for concurrent use.
type Evaluator struct {
	mu  sync.Mutex
	key string
	set *policy.Set
}

// compile returns the compiled set of policies.
func (e *Evaluator) compile(policies []core.Policy) *policy.Set {
	var key strings.Builder
	for i := range policies {
		fmt.Fprintf(&key, "%s/%d %s\n", policies[i].Name, policies[i].Version, policies[i].Digest)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.set == nil || e.key != key.String() {
		e.key, e.set = key.String(), policy.Compile(policies)
	}
	return e.set
}
