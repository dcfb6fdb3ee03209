package drivers

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// mergeBody sets the attributes and blocks of one body in another one.
func mergeBody(into, from *hclwrite.Body) {
	for name, attribute := range from.Attributes() {
		into.SetAttributeRaw(name, attribute.Expr().BuildTokens(nil))
	}
	for _, block := range from.Blocks() {
		same := into.FirstMatchingBlock(block.Type(), block.Labels())
		if same == nil {
			same = into.AppendNewBlock(block.Type(), block.Labels())
		}
		mergeBody(same.Body(), block.Body())
	}
}

// paste merges lines into the configuration of a node, validates it, and restarts the node.
func paste(c *harness.Cluster, path, lines string) {
	c.Helper()
	text, err := os.ReadFile(path)
	harness.FailOn(c.T, err)

	merged := hclwrite.NewEmptyFile()
	for _, source := range []string{string(text), lines} {
		file, diags := hclwrite.ParseConfig([]byte(source), "pasted", hcl.InitialPos)
		if diags.HasErrors() {
			c.Fatalf("%v:\n%s", diags, source)
		}
		mergeBody(merged.Body(), file.Body())
	}

	harness.FailOn(c.T, os.WriteFile(path, merged.Bytes(), 0o600))
	harness.Execute(c.T, c.Node.Binary("instard"), "validate", "-config", path)
	c.Restart()
}

// hintedLines returns the first block that an output asks for.
func hintedLines(out string) string {
	_, rest, _ := strings.Cut(out, "`instar cluster configure`:")
	for end := range rest {
		if lines := rest[:end+1]; rest[end] == '}' && strings.Count(lines, "{") == strings.Count(lines, "}") {
			return strings.ReplaceAll(lines, "⏎", "\n")
		}
	}
	return ""
}

func TestPastedHintsLiftTheirRefusals(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	c.AwaitOutput("flag.config", "node", "show", "n1", "-settings")
	settings, err := c.Node.API.NodeSettings(t.Context(), "n1")
	harness.FailOn(t, err)
	path, _ := strconv.Unquote(settings.Values["flag.config"])
	paste(c.Cluster, path, fmt.Sprintf("data_dir = %q", c.Node.DataDir()))

	open, reserved := t.TempDir(), t.TempDir()
	docker := func(attributes string) string {
		return fmt.Sprintf("artifact { source = %q }\ncompute \"docker\" {\n%s\n}\n", c.Image, attributes)
	}
	process := func(attributes string) string {
		return fmt.Sprintf("artifact { source = %q }\ncompute \"process\" {\ncommand = [\"./shop\"]\n%s\n}\n",
			harness.Built.Shop, attributes)
	}
	volume := func(source string) string {
		return fmt.Sprintf("volume \"v\" {\npath = \"/v\"\nsource = %q\n}", source)
	}
	const once = "rollout { strategy = \"recreate\" }\n"

	for _, row := range []struct{ name, before, service, flag string }{
		{name: `"process" "local"`, service: process("")},
		{name: "allowed_users", service: process(`user = "nobody"`)},
		{"artifact_max_bytes", `compute "process" "local" { artifact_max_bytes = 10 }`, process(""), ""},
		{"artifact_sources", `compute "process" "local" { artifact_sources = ["/srv"] }`, process(""), ""},
		{"/uploaded", "", process(""), "-upload"},
		{"max_upload_bytes", "api { max_upload_bytes = 0 }", process(""), "-upload"},
		{name: "allow", service: docker("") + once + volume(open)},
		{
			name: "services", service: docker("") + once + volume(reserved),
			before: fmt.Sprintf("volumes {\nsource %q { services = [\"db\"] }\n}", reserved),
		},
		{name: "allowed_capabilities", service: docker(`cap_add = ["SYS_TIME"]`)},
		{name: "allowed_networks", service: docker(`networks = ["host"]`)},
		{name: "allowed_sysctls", service: docker(`sysctls = { "net.core.somaxconn" = "9" }`)},
		{name: "allowed_devices", service: docker(`devices = ["/dev/zero"]`)},
		{name: "allowed_node_files", service: docker(`node_files = ["/dev/null:/null:ro"]`)},
		{name: "allowed_publish", service: docker(`publish = ["127.0.0.1:5300:53/udp"]`) + once},
		{name: "allowed_log_options", service: docker("log_driver = \"syslog\"\nlog_options = { syslog-tls-key = \"/k\" }")},
		{name: "allowed_privileged", service: docker("privileged = true")},
	} {
		c.Subtest(row.name, func(c *harness.Cluster) {
			if row.before != "" {
				paste(c, path, row.before)
			}
			plan := strings.Fields("plan " + row.flag + " " + harness.Declare(t, "service \"web\" {\n"+row.service+"\n}"))

			_, out := c.Instar(plan...)
			if !strings.Contains(hintedLines(out), row.name) {
				c.Fatalf("the lines are missing: %s", out)
			}

			paste(c, path, hintedLines(out))
			if _, out := c.Instar(plan...); !strings.Contains(out, "will be created") || hintedLines(out) != "" {
				c.Errorf("with the lines: %s", out)
			}
		})
	}
}
