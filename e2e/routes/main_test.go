// Package routes tests routes, certificates, floating addresses, HAProxy and firewalls.
package routes

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
