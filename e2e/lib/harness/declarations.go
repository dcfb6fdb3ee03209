package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Greeter declares a service that answers with its name. more has further attributes and blocks.
func Greeter(name, more string) string {
	return fmt.Sprintf(`service %q {
  artifact { source = %q }
  compute "process" { command = ["./environment", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/healthz"
    healthy_for = "1ms"
  }
  rollout { bake = "0s" }
  %s
}
`, name, Built.Market, more)
}

// DeclarationFile writes declarations into a new file.
func DeclarationFile(t *testing.T, declarations ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "services.hcl")
	FailOn(t, os.WriteFile(file, []byte(strings.Join(declarations, "\n")), 0o600))
	return file
}

// SignedPolicy requires a signature. Its keys are in separate files.
const SignedPolicy = `variable "key" {
  default = "ours.pub"
}

policy "signed" {
  level = "deny"
  rule "signatures" {
    keys = [file(var.key)]
  }
}
`

// BannedPolicy rejects versions 8 and 9 of the shop.
const BannedPolicy = `policy "banned" {
  level   = "deny"
  require = "!service.env.exists(e, e.name == 'SHOP_VERSION' && e.value in ['8', '9'])"
  message = "this version is not for customers"
}
`

// OnNode returns a constraint that keeps a service on a node.
func OnNode(name string) string {
	return fmt.Sprintf("constraint {\n attribute = \"node.name\"\n value = %q\n}\n", name)
}
