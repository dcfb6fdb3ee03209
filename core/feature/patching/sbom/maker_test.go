package sbom

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/scan"
)

func TestMain(m *testing.M) {
	scannertest.Run()
	os.Exit(m.Run())
}

// cluster is a state with nodes, and services that use the driver docker.
type cluster struct {
	*testing.T
	state *state.State
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t, state.New(coretest.NewStore())}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = c.state.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	if err := c.state.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *cluster) put(fn func(tx *state.Tx)) {
	c.Helper()
	if _, err := c.state.Update(c.Context(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) node(name string, scans bool) {
	c.Helper()
	c.put(func(tx *state.Tx) {
		state.Nodes.Put(tx, name, core.Node{
			Format: 1, Name: name, Scans: scans,
			Targets: []core.Target{{Kind: core.DriverCompute, Driver: "docker", Name: "local", Healthy: true}},
		})
	})
}

func (c *cluster) service(name, digest string, nodes ...string) {
	c.Helper()
	c.put(func(tx *state.Tx) {
		spec := core.Spec{
			Artifact: core.Artifact{Source: "example/" + name, Digest: core.Digest(digest)},
			Compute:  core.Compute{Driver: "docker"},
		}
		state.Revisions.Put(tx, core.RevisionID(name, 1), core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
		state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Revision: 1, Active: 1, Revisions: 1})
		for _, node := range nodes {
			id := name + "-" + node
			state.Instances.Put(tx, id, core.Instance{
				Format: 1, ID: id, Service: name, Revision: 1, Node: node, Desired: core.DesiredRun,
			})
			state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
				Format: 1, ID: id, Service: name, Node: node, Phase: core.InstanceRunning,
			})
		}
	})
}

// await waits until the SBOM of a service's artifact meets a condition.
func (c *cluster) await(digest string, wanted func(core.Bill) bool) core.Bill {
	c.Helper()
	var sbom core.Bill
	waittest.Until(c, "the bill of "+digest, func() (there bool) {
		sbom, there = state.SBOMs.Get(c.state.View(), "docker@"+digest)
		return there && wanted(sbom)
	})
	return sbom
}

// contents has the contents of artifacts by the name of their service, and the attached SBOMs.
type contents struct {
	*artifacts.Exchange
	texts, attached map[string]string
}

func (c *contents) Content(_ context.Context, _ string, artifact core.Artifact, w io.Writer) error {
	_, err := io.WriteString(w, c.texts[strings.TrimPrefix(artifact.Source, "example/")])
	return err
}

func (c *contents) AttachedSBOMs(_ context.Context, _ string, artifact core.Artifact) ([]sdk.Evidence, error) {
	if text := c.attached[strings.TrimPrefix(artifact.Source, "example/")]; text != "" {
		return []sdk.Evidence{{Kind: sdk.EvidenceBill, Type: sdk.TypeEnvelope, Data: []byte(text)}}, nil
	}
	return nil, nil
}

func TestSBOMsAreMade(t *testing.T) {
	c := newCluster(t)
	c.node("n1", true)
	attached := `{"components": [{"name": "attached", "version": "2", "purl": "pkg:npm/attached@2"}]}`
	dir := t.TempDir()
	exchange, err := artifacts.New(artifacts.Config{DataDir: dir, State: c.state, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	found := &contents{exchange, map[string]string{
		"web": "package openssl 3.0.1 deb\npackage zlib 1.2 deb\n", "bad": "scanner: fail\n", "signed": "package wrong 1 deb",
	}, map[string]string{"signed": attached}}
	maker := NewMaker(Config{
		Node: "n1", State: c.state, Artifacts: found,
		Scanner: scanner.New(scannertest.Install(t, t.TempDir()), filepath.Join(dir, "scan")),
		Scratch: filepath.Join(dir, "scan"),
		Now:     time.Now, Logger: hclog.NewNullLogger(),
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = maker.Run(ctx) })
	defer func() { cancel(); running.Wait() }()

	c.service("web", "sha256:1", "n1")
	sbom := c.await("sha256:1", func(core.Bill) bool { return true })
	if sbom.Packages != 2 || sbom.Failure != "" || sbom.Origin != core.BillScanned || sbom.Source != "example/web" ||
		sbom.Node != "n1" {
		t.Errorf("the bill is %+v", sbom)
	}
	shown, err := show(t.Context(), exchange, c.state.View(), "web", 0)
	if err != nil || len(shown.Contains) != 2 || shown.Contains[1].Name != "zlib" ||
		shown.Contains[1].PURL != "pkg:deb/zlib@1.2" {
		t.Errorf("it shows %+v, %v", shown, err)
	}
	c.service("bad", "sha256:2", "n1")
	if sbom := c.await("sha256:2", func(core.Bill) bool { return true }); sbom.Document != "" ||
		!strings.Contains(sbom.Failure, "cannot be read") || sbom.Failures != 1 || sbom.Again.IsZero() {
		t.Errorf("the bill of what cannot be read is %+v", sbom)
	}
	c.service("signed", "sha256:3", "n1")
	if sbom := c.await("sha256:3", func(core.Bill) bool { return true }); sbom.Origin != core.BillAttached ||
		sbom.Packages != 1 {
		t.Errorf("the bill that was attached is %+v", sbom)
	}

	// A bill of an older scanner is made again. If that fails, it keeps its packages and its gap.
	for _, digest := range []core.Digest{"sha256:1", "sha256:2"} {
		c.put(func(tx *state.Tx) {
			state.SBOMs.Put(tx, core.BillID("docker", digest), core.Bill{
				Format: 1, Driver: "docker", Digest: digest, Document: "old", Origin: core.BillScanned, By: "instar-scanner 1",
			})
		})
	}
	c.await("sha256:1", func(b core.Bill) bool { return b.Packages == 2 && b.Gap() == "" })
	c.await("sha256:2", func(b core.Bill) bool { return b.Failure != "" && b.Document == "old" && b.Gap() != "" })
}

func TestFormsOfArtifacts(t *testing.T) {
	archive := func(names ...string) string {
		var out bytes.Buffer
		w := tar.NewWriter(&out)
		for _, name := range names {
			text := `[{"Config": "c.json", "Layers": ["l.tar"]}]`
			if name == "app/manifest.json" {
				name, text = "manifest.json", `{"short_name": "shop"}`
			}
			if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(text))}); err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(w, text); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	for what, test := range map[string]struct {
		text, source string
		kind         scan.Kind
		name         string
	}{
		"image": {archive("l.tar", "manifest.json"), "web:1", scan.KindDockerArchive, "artifact"},
		"image of new engine": {
			archive("blobs/sha256/1", "oci-layout", "manifest.json"), "web:1", scan.KindDockerArchive, "artifact",
		},
		"OCI layout": {
			archive("blobs/sha256/1", "oci-layout", "index.json"), "web:1", scan.KindOCIArchive, "artifact",
		},
		"web application": {
			archive("app/manifest.json", "index.html"), "https://example.com/shop.tar?v=1", scan.KindFile, "shop.tar",
		},
		"folder":   {archive("shop"), "/srv/shop", scan.KindFile, "shop.tar"},
		"zip":      {"PK\x03\x04", "https://example.com/download", scan.KindFile, "download.zip"},
		"jar":      {"PK\x03\x04", "/srv/shop.jar", scan.KindFile, "shop.jar"},
		"program":  {"\x7fELF", "/srv/redis-server", scan.KindFile, "redis-server"},
		"odd name": {"\x7fELF", "/srv/..", scan.KindFile, "program"},
	} {
		path := filepath.Join(t.TempDir(), "artifact")
		if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		kind, named, err := recognise(path, test.source)
		if err != nil || kind != test.kind || filepath.Base(named) != test.name {
			t.Errorf("%s is %s %s, %v; want %s %s", what, kind, filepath.Base(named), err, test.kind, test.name)
		}
	}
}
