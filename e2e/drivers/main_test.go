// Package drivers tests the compute drivers, drift, artifacts and uploads.
package drivers

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
