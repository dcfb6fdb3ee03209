package admission

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/state"
)

func TestPlanNamesWhatADriverCannotKeep(t *testing.T) {
	const all = "freeze contents versions"
	for name, tc := range map[string]struct {
		capabilities string
		lacks        core.Unsupported
		volume       core.VolumeSpec
		want         string
	}{
		"all is kept":         {capabilities: all, volume: core.VolumeSpec{Copies: 2, Failover: "auto", Shared: true}},
		"restart is declared": {capabilities: "artifacts versions", volume: core.VolumeSpec{SnapshotBy: "restart"}},
		"one writer":          {capabilities: all, lacks: core.Unsupported{Locks: "why"}},
		"snapshots":           {want: "volume snapshot replaces them"},
		"freeze is declared":  {volume: core.VolumeSpec{SnapshotBy: "freeze"}, want: "snapshots fail"},
		"copies":              {volume: core.VolumeSpec{Copies: 2}, want: "stay empty"},
		"fencing":             {volume: core.VolumeSpec{Copies: 2, Failover: core.FailoverAuto}, want: "cannot be fenced"},
		"scanning":            {want: "cannot be scanned"},
		"versions":            {want: "finds no newer versions"},
		"node cannot freeze":  {all, core.Unsupported{Freeze: "why"}, core.VolumeSpec{}, "them: on node n1, why"},
		"node cannot scan":    {all, core.Unsupported{Scan: "why"}, core.VolumeSpec{}, "cannot be scanned"},
		"unhealthy":           {capabilities: all, want: "unknown whether file locks"},
		"locks":               {all, core.Unsupported{Locks: "why"}, core.VolumeSpec{Shared: true}, "locks do not work"},
	} {
		tc.volume.Name = "data"
		s := proposeSpec("db", withVolumes(tc.volume))
		s.Spec.Compute.Driver, s.Spec.Artifact.Digest, s.patch = "vm", "sha256:1", &core.PatchSpec{Follow: "1.x"}
		p := Proposal{Kind: KindApply, Services: []Proposed{s}}

		shoptest.Served(t).Write(t, func(tx *state.Tx) {
			state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "vm"), core.Driver{
				Format: 1, Node: "n1", Kind: core.DriverCompute, Name: "vm", Capabilities: strings.Fields(tc.capabilities),
			})
			state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Targets: []core.Target{
				{Kind: core.DriverCompute, Driver: "vm", Name: "local", Healthy: name != "unhealthy", Unsupported: tc.lacks},
			}})

			err := warnOfPromises(tx, &p)
			got := strings.Join(p.warnings["db"], "\n")
			if err != nil || !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
				t.Errorf("%s: got %q and %v, want %q", name, got, err, tc.want)
			}
		})
	}
}

func TestPlanNamesAnInstanceWithoutItsVolumes(t *testing.T) {
	p := Proposal{Kind: KindApply, Services: []Proposed{proposeSpec("db", withVolumes()), proposeSpec("b", withVolumes())}}
	shoptest.Served(t).Write(t, func(tx *state.Tx) {
		state.Instances.Put(tx, "db-1", core.Instance{Format: 1, ID: "db-1", Service: "db", Node: "n1"})
		state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Targets: []core.Target{{Unmounted: "gone db-1"}}})

		err := warnOfPromises(tx, &p)
		if err != nil || len(p.warnings) != 1 || !strings.Contains(p.warnings["db"][0], "db-1 has not mounted") {
			t.Errorf("got %v and %v", p.warnings, err)
		}
	})
}

// The test reads the sources of the drivers, because several are modules of their own.
func TestTableOfComputeDrivers(t *testing.T) {
	read := func(name string) string {
		data, err := os.ReadFile("../../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	drivers := []struct{ name, dir string }{
		{"process", "compute/process"},
		{"docker", "compute/docker"},
		{"libvirt", "libvirt/compute"},
		{"kubernetes", "kubernetes/compute"},
		{"ec2", "ec2"},
		{"terraform", "compute/terraform"},
	}

	for feature, capability := range map[string]string{
		"feature": "", "uploads": "", "volumes": "Volumes", "backups while it runs": "Freeze", "fencing": "Freeze",
		"copies of volumes": "Freeze", "scans": "Contents|Artifacts", "signatures": "Evidence",
		"newer versions": "Versions", "health commands": "HealthCommand", "names of services": "Hosts",
	} {
		declared := regexp.MustCompile(`\[\]sdk\.Capability\{[^}]*sdk\.Cap(` + capability + `)\b`)
		cells := []string{feature}
		for _, d := range drivers {
			switch {
			case feature == "feature":
				cells = append(cells, "`"+d.name+"`")
			case feature == "scans" && strings.Contains(read("plugins/"+d.dir+"/driver.go"), "sdk.CapRecipes"):
				cells = append(cells, "its providers")
			case feature == "uploads" && core.Compute{Driver: d.name}.TakesUploads(),
				declared.MatchString(read("plugins/" + d.dir + "/driver.go")):
				cells = append(cells, "yes")
			default:
				cells = append(cells, "no")
			}
		}

		if row := "| " + strings.Join(cells, " | ") + " |"; !strings.Contains(read("docs/reference/drivers.md"), row) {
			t.Errorf("the page lacks the row %s", row)
		}
	}
}

func TestNewRouteNeedsItsTrafficDriver(t *testing.T) {
	links := core.Target{Kind: core.DriverTraffic, Driver: core.LinkDriver, Name: core.LinkTarget}
	edge := core.Target{Kind: core.DriverTraffic, Driver: "acme", Name: "edge"}
	for _, c := range []struct {
		driver    string
		targets   []core.Target
		isRefused bool
	}{
		{"proxy", []core.Target{links, edge}, true},
		{"acme", []core.Target{links, edge}, false},
		{"acme", []core.Target{links}, false}, // its node may still join
	} {
		s := proposeSpec("new", core.Spec{Routes: []core.RouteSpec{{Name: "new", Driver: c.driver}}})
		shoptest.Served(t).Write(t, func(tx *state.Tx) {
			state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Targets: c.targets})
			err := checkFilters(tx, &Proposal{Kind: KindApply, Services: []Proposed{s}})
			if (err != nil) != c.isRefused || c.isRefused && !strings.Contains(err.Error(), "only acme") {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}
