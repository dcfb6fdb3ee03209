// Package backups tests backups, snapshots of the state, and restores.
package backups

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
