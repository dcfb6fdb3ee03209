// Package compose tests projects of Docker Compose: their network, and their files as a source.
package compose

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
