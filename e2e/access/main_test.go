// Package access tests the client, signing in, secrets, policies, vulnerabilities and the audit log.
package access

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
