package advisories_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
	"github.com/instarhq/instar/core/state/vulnerabilities"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/scan"
)

func TestMain(m *testing.M) {
	scannertest.Run()
	os.Exit(m.Run())
}

var by = core.Meta{Principal: "local:ann", Verb: "test"}

// cluster is a state with documents and a scanner. It can have a leader.
type cluster struct {
	*testing.T
	state     *state.State
	documents *artifacts.Exchange
	scanner   *scanner.Scanner
	library   *advisories.Library
	dir       string
	ahead     atomic.Int64 // of the clock, in nanoseconds
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{T: t, state: state.New(coretest.NewStore()), dir: t.TempDir()}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = c.state.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	if err := c.state.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	var err error
	c.documents, err = artifacts.New(artifacts.Config{DataDir: c.dir, State: c.state, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	c.scanner = scanner.New(scannertest.Install(t, t.TempDir()), filepath.Join(c.dir, "scan"))
	c.library = advisories.New(advisories.Config{
		State: c.state, Documents: c.documents, Scanner: c.scanner, Dir: filepath.Join(c.dir, "advisories"), Now: c.now,
		Logger: hclog.NewNullLogger(),
	})
	return c
}

func (c *cluster) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

// lead runs the loop until the function that it returns is called.
func (c *cluster) lead() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	runner := looptest.NewRunner(c.state)
	runner.Now = c.now
	running.Go(func() {
		if err := runner.Run(ctx, c.library.Loops()); !errors.Is(err, context.Canceled) {
			c.Errorf("the loops have ended: %v", err)
		}
	})
	stop = sync.OnceFunc(func() { cancel(); running.Wait() })
	c.Cleanup(stop)
	return stop
}

func (c *cluster) put(fn func(tx *state.Tx)) {
	c.Helper()
	if _, err := c.state.Update(c.Context(), by, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		c.Fatal(err)
	}
}

// runs has a service run an artifact with packages, whose SBOM there is.
func (c *cluster) runs(service, packages string) {
	c.Helper()
	path := filepath.Join(c.TempDir(), "artifact")
	if err := os.WriteFile(path, []byte(packages), 0o600); err != nil {
		c.Fatal(err)
	}
	listed, err := sbom.Convert(c.Context(), c.scanner, c.documents, scan.KindFile, path)
	if err != nil {
		c.Fatal(err)
	}
	digest := core.DigestBytes([]byte(service))
	listed.Format, listed.Driver, listed.Digest, listed.Source, listed.Made = 1, "docker", digest, service, time.Now()
	c.put(func(tx *state.Tx) {
		spec := core.Spec{Artifact: core.Artifact{Source: service, Digest: digest}, Compute: core.Compute{Driver: "docker"}}
		state.Revisions.Put(tx, core.RevisionID(service, 1), core.Revision{
			Format: 1, Service: service, Number: 1, Spec: spec,
		})
		state.Services.Put(tx, service, core.Service{Format: 1, Name: service, Revision: 1, Active: 1, Revisions: 1})
		state.SBOMs.Put(tx, core.BillID("docker", digest), listed)
	})
}

func (c *cluster) imports(name, text string) {
	c.Helper()
	digest, _, err := c.documents.AddDocument(c.Context(), strings.NewReader(text))
	if err != nil {
		c.Fatal(err)
	}
	if _, err := c.library.Import(c.Context(), by, core.AdvisorySource{Name: name, Digest: digest}); err != nil {
		c.Fatal(err)
	}
}

// await waits for a state.
func (c *cluster) await(what string, is func(*state.View) bool) {
	c.Helper()
	waittest.Until(c, what, func() bool { return is(c.state.View()) })
}

// compared waits until all SBOMs are compared with the newest advisories.
func (c *cluster) compared() {
	c.Helper()
	c.await("all is compared", func(v *state.View) bool {
		m, _ := state.Matchings.Get(v, core.MatchingObject)
		for name, source := range state.Advisories.All(v) {
			if m.Advisories[name] != source.Digest {
				return false
			}
		}
		for id, listed := range state.SBOMs.All(v) {
			if a, there := state.Assessments.Get(v, id); !there || a.Bill != listed.Document {
				return false
			}
		}
		return m.Failure == ""
	})
}

func (c *cluster) assessment(service string) core.Assessment {
	a, _ := state.Assessments.Get(c.state.View(), core.BillID("docker", core.DigestBytes([]byte(service))))
	return a
}

func advisory(id, name, fixed, severity string) string {
	return fmt.Sprintf(`{"id": %q, "package": %q, "fixed": [%q], "severity": %q, "modified": "2026-01-02T00:00:00Z"}`+"\n",
		id, name, fixed, severity)
}

func TestAgeIsThatOfTheAdvisoriesForThePackage(t *testing.T) {
	for level, want := range map[int]string{
		core.LevelOutcomes: "map[CVE-1:2026 CVE-2:2022 service api:2022 service web:2026]",
		core.LevelLasting:  "map[CVE-1:2019 CVE-2:2019 service api:2019 service web:2019]",
	} {
		c := newCluster(t)
		c.put(func(tx *state.Tx) { state.Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: 1, Level: level}) })
		c.runs("web", "package zlib 1.3 deb\n")
		c.runs("api", "package openssl 3.0.1 deb\npackage text 0.3 go-module\n")
		const record = `{"id": %q, "package": %q, "type": %q, "modified": "%d-01-02T00:00:00Z"}`
		c.imports("debian", fmt.Sprintf(record, "CVE-1", "openssl", "deb", 2026))
		c.imports("go", fmt.Sprintf(record, "CVE-2", "text", "go-module", 2022))
		c.imports("a-npm", fmt.Sprintf(record, "CVE-3", "lodash", "npm", 2019))
		c.lead()
		c.compared()

		years := map[string]int{}
		all := vulnerabilities.View(c.state.View(), vulnerabilities.Filter{}, c.now())
		for _, v := range all.Items {
			years[v.ID] = v.Services[0].Data.Year()
		}
		for _, a := range all.Artifacts {
			years[a.Where()] = a.Data.Year()
		}
		if got := fmt.Sprint(years); got != want {
			t.Errorf("level %d: got %s, want %s", level, got, want)
		}
	}
}

// New advisories are compared with all SBOMs, and new SBOMs with all advisories. The time since when a vulnerability is
// known stays the same, also with another leader.
func TestAdvisoriesMeetSBOMs(t *testing.T) {
	c := newCluster(t)
	c.runs("web", "package openssl 3.0.1 deb\npackage zlib 1.2 deb\n")
	c.runs("api", "package zlib 1.3 deb\n")
	stop := c.lead()
	c.imports("osv", advisory("CVE-1", "openssl", "3.0.2", "high"))
	c.compared()
	web, api := c.assessment("web"), c.assessment("api")
	if len(web.Vulnerabilities) != 1 || web.Vulnerabilities[0].Since.IsZero() || len(api.Vulnerabilities) != 0 {
		t.Fatalf("web has %+v, api %+v", web.Vulnerabilities, api.Vulnerabilities)
	}
	stop() // another node leads from now on
	c.imports("osv", advisory("CVE-1", "openssl", "3.0.2", "high")+advisory("CVE-2", "zlib", "1.3", "critical"))
	c.imports("vendor", advisory("CVE-3", "curl", "8", "low"))
	c.lead()
	c.compared()
	later := c.assessment("web")
	if v := later.Vulnerabilities; len(v) != 2 || v[0].ID != "CVE-2" ||
		!v[1].Since.Equal(web.Vulnerabilities[0].Since) || !v[0].Since.After(v[1].Since) {
		t.Errorf("web has %+v", v)
	}
	if now := c.assessment("api"); !now.At.Equal(api.At) {
		t.Errorf("the assessment of api has not changed, and is written again: %+v", now)
	}
	c.runs("new", "package curl 7 deb\n")
	c.compared()
	if v := c.assessment("new").Vulnerabilities; len(v) != 1 || v[0].ID != "CVE-3" {
		t.Errorf("new has %+v", v)
	}
}

// An SBOM that ends the scanner is unknown, and keeps no other from being compared.
func TestSBOMThatEndsTheScanner(t *testing.T) {
	c := newCluster(t)
	for _, service := range []string{"a", "b", "c", "d", "e"} {
		packages := "package openssl 3.0.1 deb\n"
		if service == "b" || service == "e" {
			packages += "package poison 1 deb\n"
		}
		c.runs(service, packages)
	}
	c.imports("osv", advisory("CVE-1", "openssl", "3.0.2", "high"))
	c.lead()
	c.compared()
	for _, service := range []string{"a", "b", "c", "d", "e"} {
		a := c.assessment(service)
		if poisoned := service == "b" || service == "e"; poisoned != (len(a.Unknown) == 1) ||
			poisoned == (len(a.Vulnerabilities) == 1) {
			t.Errorf("%s: %+v", service, a)
		}
	}
}

// Documents that were lost with a node are created or imported again, and the results so far stay. Unknown does not
// mean free of vulnerabilities.
func TestLostDocuments(t *testing.T) {
	c := newCluster(t)
	c.runs("web", "package openssl 3.0.1 deb\n")
	c.imports("osv", advisory("CVE-1", "openssl", "3.0.2", "high"))
	stop := c.lead()
	c.compared()
	stop()
	source, _ := state.Advisories.Get(c.state.View(), "osv")
	for _, dir := range []string{"artifacts", "advisories"} {
		// as on a machine that was restored from a snapshot without artifacts
		if err := os.RemoveAll(filepath.Join(c.dir, dir)); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.documents.Load(); err != nil {
		t.Fatal(err)
	}
	c.runs("api", "package openssl 3.0.0 deb\n")
	c.lead()
	c.await("an operator is told to import the advisories again", func(v *state.View) bool {
		m, _ := state.Matchings.Get(v, core.MatchingObject)
		return strings.Contains(m.Failure, `"osv" is on no node: import it again`)
	})
	if v := c.assessment("web").Vulnerabilities; len(v) != 1 {
		t.Errorf("without advisories web has %+v", v)
	}
	c.imports("osv", advisory("CVE-1", "openssl", "3.0.2", "high")+advisory("CVE-2", "openssl", "3.0.2", "low"))
	c.await("the lost bill must be created again", func(v *state.View) bool {
		listed, _ := state.SBOMs.Get(v, core.BillID("docker", core.DigestBytes([]byte("web"))))
		return listed.Document == "" && listed.Failure != "" && !listed.Again.IsZero()
	})
	if now, _ := state.Advisories.Get(c.state.View(), "osv"); now.Digest == source.Digest {
		t.Error("the advisories are still the old ones")
	}
}

// A URL is read regularly, and unchanged content is not stored again. While the URL fails, the old content stays.
func TestAdvisoriesFromAURL(t *testing.T) {
	c := newCluster(t)
	var text atomic.Value
	var broken atomic.Bool
	var whole atomic.Int32
	text.Store(advisory("CVE-1", "openssl", "3.0.2", "high"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := text.Load().(string)
		etag := `"` + string(core.DigestBytes([]byte(body))) + `"`
		switch {
		case broken.Load():
			http.Error(w, "out of order", http.StatusBadGateway)
		case r.Header.Get("If-None-Match") == etag:
			w.WriteHeader(http.StatusNotModified)
		default:
			whole.Add(1)
			w.Header().Set("ETag", etag)
			_, _ = w.Write([]byte(body))
		}
	}))
	defer server.Close()
	c.runs("web", "package openssl 3.0.1 deb\n")
	want := core.AdvisorySource{Name: "osv", Location: server.URL + "/all.json", Interval: core.Duration(6 * time.Hour)}
	first, err := c.library.Import(t.Context(), by, want)
	if err != nil || first.Records != 1 || first.Checked.IsZero() {
		t.Fatalf("%+v, %v", first, err)
	}
	source := func(v *state.View) core.AdvisorySource { s, _ := state.Advisories.Get(v, "osv"); return s }
	later := func() {
		c.ahead.Add(int64(7 * time.Hour))
		c.put(func(tx *state.Tx) { // a change makes the loop check its clock
			state.Advisories.Put(tx, "other", core.AdvisorySource{
				Format: 1, Name: "other", Digest: first.Digest, By: c.now().String(),
			})
		})
	}
	c.lead()
	later()
	c.await("the URL is read again", func(v *state.View) bool { return source(v).Checked.After(first.Checked) })
	if whole.Load() != 1 {
		t.Errorf("the same file is read %d times", whole.Load())
	}
	broken.Store(true)
	later()
	c.await("the failure is known", func(v *state.View) bool {
		return strings.Contains(source(v).Failure, "502 Bad Gateway")
	})
	if now := source(c.state.View()); now.Digest != first.Digest || now.Records != 1 {
		t.Errorf("while the URL fails there is %+v", now)
	}
	broken.Store(false)
	text.Store(advisory("CVE-1", "openssl", "3.0.2", "high") + advisory("CVE-2", "openssl", "3.0.2", "low"))
	later()
	c.await("the new advisories are there", func(v *state.View) bool {
		return source(v).Records == 2 && source(v).Failure == ""
	})
	c.await("they have met the artifact", func(*state.View) bool { return len(c.assessment("web").Vulnerabilities) == 2 })
}

// An older scanner has passed over disks in silence, so its clean result is unknown until the next scan.
func TestOutdatedSBOMIsUnknown(t *testing.T) {
	c := newCluster(t)
	c.runs("web", "")
	c.lead()
	c.imports("osv", advisory("CVE-1", "openssl", "3.0.2", "high"))
	c.compared()

	for _, isComplete := range []bool{false, true} {
		c.put(func(tx *state.Tx) {
			id := core.BillID("docker", core.DigestBytes([]byte("web")))
			listed, _ := state.SBOMs.Get(tx, id)
			listed.Origin, listed.By, listed.Complete = core.BillScanned, "instar-scanner 1", isComplete
			state.SBOMs.Put(tx, id, listed)
		})
		c.await("the assessment follows", func(*state.View) bool {
			return (len(c.assessment("web").Unknown) == 0) == isComplete
		})
	}
}
