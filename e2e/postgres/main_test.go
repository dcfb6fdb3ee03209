// Package postgres tests examples/postgres and its guide.
package postgres

import (
	"testing"

	"github.com/instarhq/instar/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
