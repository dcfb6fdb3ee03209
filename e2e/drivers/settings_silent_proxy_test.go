package drivers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The company's proxy accepts connections, and never answers. A plan says what it waits for, and ends.
func TestPlanEndsBehindASilentProxy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	l, err := lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, l.Close()) })
	silent, err := l.Listen(t.Context(), lab.Clients, "tcp", l.Address(lab.Clients)+":3128")
	harness.FailOn(t, err)
	t.Cleanup(func() { _ = silent.Close() })

	config := filepath.Join(t.TempDir(), "instard.hcl")
	text := outboundTargets + `outbound { proxy = "http://` + silent.Addr().String() + `" }`
	harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	c := harness.StartCluster(t, node.Options{
		Config: config, Wrap: func(command []string) []string { return l.Enter(1, command) },
	}, func(string) {})

	began := time.Now()
	code, out := c.Instar("plan", harness.Declare(t, downloadedService))
	if code == 0 || time.Since(began) > 2*time.Minute {
		t.Errorf("the plan ends with %d after %s", code, time.Since(began))
	}
	for _, want := range []string{"reading https://example.com/far", "no answer within", "check proxy and no_proxy"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
