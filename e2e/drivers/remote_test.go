package drivers

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

func scaledBy(measure string) string {
	return fmt.Sprintf("resources { memory = \"512MiB\" }\nscale {\nmin = 1\nmax = 4\ntarget %q { value = \"70%%\" }\n}",
		measure)
}

// with adds attributes or blocks to the declaration of a service.
func with(service, more string) string { return strings.TrimSuffix(service, "}\n") + more + "\n}\n" }

func (s *site) file(text string) string {
	name := filepath.Join(s.TempDir(), "file.hcl")
	harness.FailOn(s.T, os.WriteFile(name, []byte(text), 0o600))
	return name
}

// step runs a subtest on the site.
func (s *site) step(name string, run func(s *site)) {
	s.Run(name, func(t *testing.T) {
		run(&site{Cluster: &harness.Cluster{T: t, Dir: s.Dir, Node: s.Node}, backend: s.backend})
	})
}

func (b *sharedBackend) addScanner(t *testing.T) {
	bin := t.TempDir()
	harness.FailOn(t, node.Link(bin, b.bin))
	harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, bin))
	b.bin = bin
}

func (s *site) importAdvisories() {
	s.Must("advisories", "import",
		filepath.Join(harness.Built.Repository, "plugins/scanner/cmd/instar-scanner/testdata/records"))
}

// TestRemoteStandIn has machines without the CloudWatch agent, and a target without a bucket.
func TestRemoteStandIn(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b, _ := startStandIn(t)
	s := b.startMachine(t, "n1", b.targets)
	s.holder()

	plain := b.service("steady", "v-one")
	s.SetSecretValue("db", "a-password", "steady")
	s.Refuses("set bucket", "plan", s.file(strings.Replace(plain, `"v-one"`, "secret.db", 1)))
	disk := strings.NewReplacer("instance_types", "volumes = { \"/data\" = \"vol-00000001\" }\ninstance_types")
	recreated := strings.Replace(disk.Replace(plain), `keep_previous = "0s"`, `strategy = "recreate"`, 1)
	s.Refuses("only one machine", "plan", s.file(disk.Replace(plain)))
	s.Refuses("only one machine", "plan", s.file(with(recreated, "count = 2")))
	s.WantExit(2, "recreate", "plan", s.file(recreated))

	s.ApplyDeclarations(with(plain, "count = 3\nresources { memory = \"512MiB\" }"))
	before := s.agrees("the apply", 3, 0)
	s.ApplyDeclarations(with(plain, scaledBy("memory")))
	s.AwaitOutput("mem_used", "status")
	t.Log(s.Must("status"), s.Must("scale", "explain", "steady"))
	s.wantRunning("scaling by an unknown usage", before)
}

// TestRemoteMoto scales in over three zones, and loses its image. moto does not answer the calls to CloudWatch.
func TestRemoteMoto(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := startMoto(t)
	var image struct {
		ID string `xml:"imageId"`
	}
	public := regexp.MustCompile(`ami-\w+`).FindString(b.workload)
	harness.FailOn(t, b.callEC2(motoEndpoint, url.Values{
		"Action": {"CopyImage"}, "Name": {"shop"}, "SourceImageId": {public}, "SourceRegion": {"eu-central-1"},
	}, &image))
	b.workload = strings.Replace(b.workload, public, image.ID, 1) + "\nresources { memory = \"512MiB\" }"
	s := b.startMachine(t, "n1", b.targets)
	s.holder()

	plain := b.service("steady", "v-one")
	s.ApplyDeclarations(with(plain, "count = 6"))
	s.agrees("the apply", 6, 0)
	s.Must("service", "scale", "steady", "3")
	before := s.agrees("scaling in", 3, 0)
	var running struct {
		Zones []string `xml:"reservationSet>item>instancesSet>item>placement>availabilityZone"`
	}
	harness.FailOn(t, b.callEC2(motoEndpoint, url.Values{
		"Action": {"DescribeInstances"}, "Filter.1.Name": {"instance-state-name"}, "Filter.1.Value.1": {"running"},
	}, &running))
	if len(slices.Compact(slices.Sorted(slices.Values(running.Zones)))) != 3 {
		t.Errorf("the machines are in %v, want three zones", running.Zones)
	}

	_, scale, _ := strings.Cut(scaledBy("cpu"), "\n")
	s.ApplyDeclarations(with(plain, scale))
	s.AwaitOutput("CloudWatch", "status")

	deregister := url.Values{"Action": {"DeregisterImage"}, "ImageId": {image.ID}}
	harness.FailOn(t, b.callEC2(motoEndpoint, deregister, &struct{}{}))
	s.AwaitOutput("could not replace", "status")
	s.AwaitOutput(image.ID, "cluster", "check")
	t.Log(s.Must("status"))
	s.wantRunning("the loss of the image", before)
}

// TestRemoteOpenTofu has a module without providers. It reads another state, which is then lost.
func TestRemoteOpenTofu(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := startOpenTofu(t, false)
	b.addScanner(t)
	s := b.startMachine(t, "n1", strings.Replace(b.targets, "binary", "drift_every = \"5s\"\nbinary", 1))
	s.holder()

	other := s.file(`{"version": 4, "terraform_version": "1.6.0", "serial": 1, "lineage": "a", "outputs": {}}`)
	lookup := fmt.Sprintf("data \"terraform_remote_state\" \"net\" {\nbackend = \"local\"\nconfig = { path = %q }\n}\n"+
		"output \"zone\" { value = \"north\" }\n", other)
	module := strings.Split(b.workload, `"`)[1]
	harness.FailOn(t, os.WriteFile(filepath.Join(module, "lookup.tf"), []byte(lookup), 0o600))

	plain := b.service("steady", "v-one")
	s.Refuses("cannot measure", "plan", s.file(with(plain, scaledBy("cpu"))))
	s.WantExit(2, "reads data.terraform_remote_state.net again", "plan", s.file(plain))
	s.ApplyDeclarations(plain)
	before := s.agrees("the apply", 1, 0)
	s.WantExit(0, `"north"`, "instance", "list", "-o", "json")

	s.importAdvisories()
	s.AwaitOutput("describes what to create", "vulnerabilities")
	s.Must("policy", "apply", "-yes", s.file(`policy "known" {
  level = "deny"
  rule "vulnerabilities" {
    severity = "critical"
    known    = true
  }
}`))
	s.Refuses("describes what to create", "apply", "-yes", s.file(b.service("steady", "v-two")))

	harness.FailOn(t, os.Remove(other))
	s.AwaitOutput("unknown whether service steady has drifted", "status")
	t.Log(s.Must("status"))
	s.wantRunning("a failed comparison", before)
}
