package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// TestEngineVolume upgrades and rolls back a database whose data is in a named volume of Docker, while clients write.
// No write is lost. The volume stays when the service is deleted. A volume that the node does not allow is refused, and
// so is a driver without an engine.
func TestEngineVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.DockerClusterBehind(t,
		"compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\nvolumes {\n  allow = [\"engine:sales\"]\n}")
	importLedger(c)
	file := filepath.Join(c.Dir, "ledger.hcl")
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
}`, c.Listen)
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)
	w := &harness.Writers{URL: "http://" + c.Listen, Stop: make(chan struct{})}
	w.Group.Go(func() { w.Write("new", false) })
	w.Group.Go(func() { w.Write("kept", true) })
	more := func() {
		t.Helper()
		before := w.Count()
		c.Await("writes go on", func() bool { return w.Count() > before+20 })
	}
	more()
	c.Must("apply", "-yes", file, "-var", "version=2")
	more()
	c.Must("rollback", "shop")
	more()
	close(w.Stop)
	w.Group.Wait()
	w.Judge(t)

	if code, out := c.Instar("apply", "-yes", file, "-var", "volume=others"); code == 0 ||
		!strings.Contains(out, `allow = ["engine:others"]`) {
		t.Errorf("a volume that the node does not allow: exit code %d\n%s", code, out)
	}
	other := filepath.Join(c.Dir, "process.hcl")
	text = fmt.Sprintf("service \"other\" {\n  artifact { source = %q }\n"+
		"  compute \"process\" { command = [\"./hello\", \"127.0.0.1:1\"] }\n"+
		"  volume \"data\" {\n    path   = \"data\"\n    source = \"engine:sales\"\n  }\n}\n", harness.Built.Hello)
	harness.FailOn(t, os.WriteFile(other, []byte(text), 0o600))
	if code, out := c.Instar("apply", "-yes", other); code == 0 ||
		!strings.Contains(out, "uses a volume of a container engine, which the compute driver process does not support") {
		t.Errorf("a driver without an engine: exit code %d\n%s", code, out)
	}
	w.Judge(t) // the refused revision has not changed what serves

	c.Must("service", "delete", "shop", "-yes", "-wait")
	if _, err := c.Engine.API.VolumeInspect(t.Context(), "sales", mobyclient.VolumeInspectOptions{}); err != nil {
		t.Errorf("the data is gone with the service: %v", err)
	}
}
