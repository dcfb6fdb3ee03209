// Package volumes tests single writers, and snapshots, moves, copies and failover of volumes.
package volumes

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
