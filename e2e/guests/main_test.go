// Package guests tests virtual machines with data. Emulation makes that too slow for the subject drivers.
package guests

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
