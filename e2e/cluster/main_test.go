// Package cluster tests members that fail, drain, shut down, or get patches and upgrades.
package cluster

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
