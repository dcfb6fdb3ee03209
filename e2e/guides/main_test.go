// Package guides tests what the manual shows: installation, the tour, examples, Compose, and writing a driver.
package guides

import (
	"testing"

	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) {
	scannertest.Run()
	harness.Main(m)
}
