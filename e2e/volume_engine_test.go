package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
)

// TestEngineVolume upgrades and rolls back a database whose data is in a named volume of Docker, while clients write.
// No write is lost. The volume stays when the service is deleted. A volume that the node does not allow is refused, and
// so is a driver without an engine.
func TestEngineVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := dockerClusterBehind(t,
		"compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\nvolumes {\n  allow = [\"engine:sales\"]\n}")
	c.importLedger()
	file := filepath.Join(c.dir, "ledger.hcl")
	text := fmt.Sprintf(`variable "version" { default = "1" }
variable "volume" { default = "sales" }
service "shop" {
  artifact { source = "instar/ledger:1" }
  compute "docker" { command = [":8080", "/data/ledger"] }
  port "http" { number = 8080 }
  env = { VERSION = var.version }
  start_without = ["source:engine:sales"]
  volume "data" {
    path   = "/data"
    source = "engine:${var.volume}"
  }
  health "http" {
    interval = "500ms"
    timeout  = "2s"
    failures = 20
  }
  route "shop" { listen = %q }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`, c.listen)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c.must("apply", "-yes", file)
	w := &writers{url: "http://" + c.listen, stop: make(chan struct{})}
	w.group.Go(func() { w.write("new", false) })
	w.group.Go(func() { w.write("kept", true) })
	more := func() {
		t.Helper()
		before := w.count()
		c.await("writes go on", func() bool { return w.count() > before+20 })
	}
	more()
	c.must("apply", "-yes", file, "-var", "version=2")
	more()
	c.must("rollback", "shop")
	more()
	close(w.stop)
	w.group.Wait()
	w.judge(t)

	if code, out := c.instar("apply", "-yes", file, "-var", "volume=others"); code == 0 ||
		!strings.Contains(out, `allow = ["engine:others"]`) {
		t.Errorf("a volume that the node does not allow: exit code %d\n%s", code, out)
	}
	other := filepath.Join(c.dir, "process.hcl")
	text = fmt.Sprintf("service \"other\" {\n  artifact { source = %q }\n"+
		"  compute \"process\" { command = [\"./hello\", \"127.0.0.1:1\"] }\n"+
		"  volume \"data\" {\n    path   = \"data\"\n    source = \"engine:sales\"\n  }\n}\n", built.hello)
	if err := os.WriteFile(other, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out := c.instar("apply", "-yes", other); code == 0 ||
		!strings.Contains(out, "uses a volume of a container engine, which the compute driver process does not support") {
		t.Errorf("a driver without an engine: exit code %d\n%s", code, out)
	}
	w.judge(t) // the refused revision has not changed what serves

	c.must("service", "delete", "shop", "-yes", "-wait")
	if _, err := c.engine.API.VolumeInspect(t.Context(), "sales", mobyclient.VolumeInspectOptions{}); err != nil {
		t.Errorf("the data is gone with the service: %v", err)
	}
}
