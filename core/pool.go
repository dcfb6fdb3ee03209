package core

import (
	"maps"
	"slices"
	"time"
)

// A pool is a service with Spec.NodePool. Each of its instances is a machine that joins the cluster as a worker, with
// the instance's id as its name. The node that runs the instance is the machine's host. Since LevelOutcomes.

// The labels that instar gives the machines of pools.
const (
	LabelPool = "instar.pool" // the name of the pool
	LabelHost = "instar.host" // the name of the host
)

// These are the labels as the attributes of constraints.
const (
	AttributePool = "node.labels." + LabelPool
	AttributeHost = "node.labels." + LabelHost
)

// JoinTokenVariable is the environment variable in which a machine gets its join token.
const JoinTokenVariable = "INSTAR_JOIN_TOKEN"

// DrainForPool is the purpose of the drain of a machine whose instance ends.
const DrainForPool DrainPurpose = "pool"

// MeasureFit is the number of machines on which the services of a pool fit.
const MeasureFit ScaleMeasure = "fit"

// PoolsOf returns the pools that constraints ask for. No other service runs in a pool.
func PoolsOf(constraints []Constraint) (pools []string) {
	for _, c := range constraints {
		asks := c.Operator == ConstraintEqual || c.Operator == ConstraintIn
		if asks && c.Attribute == AttributePool {
			pools = append(pools, c.Values...)
		}
	}
	return pools
}

// RunsIn reports whether a spec asks for a pool.
func (s *Spec) RunsIn(pool string) bool { return slices.Contains(PoolsOf(s.Constraints), pool) }

// Labels returns the labels of a member's node, whose configuration has some. Those of pools come only from the
// membership, so that a machine can neither lack nor fake them.
func (m *Member) Labels(configured map[string]string) map[string]string {
	_, claimsPool := configured[LabelPool]
	if m.Pool == "" && !claimsPool {
		return configured
	}

	labels := map[string]string{}
	maps.Copy(labels, configured)
	delete(labels, LabelPool)
	if m.Pool != "" {
		labels[LabelPool], labels[LabelHost] = m.Pool, m.Host
	}
	return labels
}

// PoolFit is how many machines a pool with the measure fit should have.
type PoolFit struct {
	Count int       `json:"count"` // of the pool, for which this holds
	Wants int       `json:"wants"` // Count, one more or one fewer
	Since time.Time `json:"since"` // when Count and Wants last changed
	Why   string    `json:"why"`
}
