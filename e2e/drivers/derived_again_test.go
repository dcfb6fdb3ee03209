package drivers

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A patch begins right after the import of its advisory. Then another release is deployed. A return to the first one,
// and a new service with it, get the derived image.
func TestDerivedImageIsUsedAgain(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	site, block := startDistro(t)
	name := startDenyingRegistry(t, site.Engine) + "/job"
	harness.FailOn(t, site.Build(t.Context(), name+":1", "FROM instar.invalid/job"))
	harness.FailOn(t, site.Publish(t.Context(), "2"))

	l := newDerivingLaptop(t, block, withEngines(site.Engine))
	l.declare(name+":1", runsImage)
	l.run(0, "apply -yes job.hcl")
	l.write("advisory.json", strings.ReplaceAll(distro.Advisory, "libgreeting", "libother"))
	l.run(0, "advisories import advisory.json")
	l.awaitOutput("audit list -object assessment", "assessment docker")

	l.write("advisory.json", distro.Advisory)
	l.run(0, "advisories import advisory.json")
	l.run(0, "patch run -yes -derive job", "patched")
	l.awaitVersions("2", site.Engine)

	harness.FailOn(t, site.Publish(t.Context(), "3"))
	harness.FailOn(t, site.Build(t.Context(), name+":2", "FROM "+name+":1", "COPY package.deb /",
		"RUN dpkg -i /package.deb && rm /package.deb"))
	l.declare(name+":2", runsImage)
	l.run(0, "apply -yes job.hcl")
	l.awaitVersions("3", site.Engine)

	l.declare(name+":1", runsImage)
	harness.ScriptIn(t, l.dir, `sed 's/service "job"/service "worker"/' job.hcl >worker.hcl`)
	l.run(0, "apply -yes worker.hcl", "which a patch has derived from")
	l.run(0, "apply -yes job.hcl", "which a patch has derived from")
	l.awaitVersions("22", site.Engine)
}
