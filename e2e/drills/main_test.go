// Package drills tests drills of backups, and rehearsals of changes.
package drills

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
