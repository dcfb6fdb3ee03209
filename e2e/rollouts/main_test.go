// Package rollouts tests rollouts, the invariants, placement, scaling, tasks and status.
package rollouts

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
