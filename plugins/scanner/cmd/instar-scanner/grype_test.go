package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/db/v6/testdb"
	"github.com/spf13/afero"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/sdk/scan"
)

// TestAsGrype compares the results with those of grype itself for the same artifacts. Grype's own tools create its
// database from the same advisories, in the publishers' form.
func TestAsGrype(t *testing.T) {
	w := newWorkshop(t)
	grype := w.path("grype")
	w.run(".", "go", "build", "-o", grype, "github.com/anchore/grype/cmd/grype")
	database := referenceDatabase(t, w)

	records := w.path("records.tar")
	w.run("testdata/records", "tar", "-cf", records, ".")
	folder := w.path("advisories")
	if told, err := advisories.Read(records, folder); err != nil || told.Unreadable > 0 {
		t.Fatalf("advisories: %+v, %v", told, err)
	}

	// The database itself is read, too, as it is published: in an archive.
	archive, imported := w.path("database.tar.gz"), w.path("imported")
	w.run(filepath.Join(database, "6"), "tar", "-czf", archive, grypedb.VulnerabilityDBFileName)
	if told, err := advisories.Read(archive, imported); err != nil || told.Format != "grype-db" || told.Records < 10 {
		t.Fatalf("grype's database: %+v, %v", told, err)
	}

	debian, alpine, npm := w.debian(), w.alpine(), w.npm()
	for _, artifact := range []struct {
		name string
		kind scan.Kind
		path string
		hits int
	}{
		{"debian, a folder", scan.KindDirectory, debian, 1},
		{"debian, an image", scan.KindDockerArchive, w.dockerArchive(debian), 1},
		{"alpine, an image", scan.KindOCIArchive, w.ociArchive(alpine), 1},
		{"npm, a folder", scan.KindDirectory, npm, 2},
		{"npm, an image", scan.KindDockerArchive, w.dockerArchive(npm), 2},
		{"python, a folder", scan.KindDirectory, w.python(), 2},
		{"java, an archive", scan.KindFile, w.java(), 2},
		{
			"go, with the function that is wrong", scan.KindFile,
			w.program("reads", "fmt.Println(language.ParseAcceptLanguage(os.Args[1]))"), 1,
		},
		{"go, without it", scan.KindFile, w.program("writes", "fmt.Println(language.English.String(), len(os.Args))"), 0},
		{"a bill of another program", scan.KindBill, w.bill(), 4},
		{"packages that a vendor has renamed", scan.KindBill, w.renamedPackages(), 3},
	} {
		t.Run(artifact.name, func(t *testing.T) {
			ours := findings(t, folder, artifact.kind, artifact.path)
			theirs := grypeFindings(t, grype, database, string(artifact.kind)+":"+artifact.path)
			if !slices.Equal(ours, theirs) {
				t.Errorf("found\n  %s\nand grype\n  %s", strings.Join(ours, "\n  "), strings.Join(theirs, "\n  "))
			}
			if again := findings(t, imported, artifact.kind, artifact.path); !slices.Equal(again, theirs) {
				t.Errorf("with grype's database, found\n  %s\nand grype\n  %s",
					strings.Join(again, "\n  "), strings.Join(theirs, "\n  "))
			}
			if len(theirs) != artifact.hits {
				t.Errorf("grype found %d vulnerabilities, not %d: %v", len(theirs), artifact.hits, theirs)
			}
		})
	}
}

func findings(t *testing.T, folder string, kind scan.Kind, path string) []string {
	t.Helper()
	var out bytes.Buffer
	if err := run(t.Context(), []string{"bill", string(kind) + ":" + path}, nil, &out); err != nil {
		t.Fatal(err)
	}
	var made scan.Bill
	if err := json.Unmarshal(out.Bytes(), &made); err != nil {
		t.Fatal(err)
	}
	subject, err := json.Marshal(scan.Subject{ID: "process@sha256:0", Content: made.Content})
	if err != nil {
		t.Fatal(err)
	}
	out.Reset()
	if err := run(t.Context(), []string{"match", "-advisories", folder}, bytes.NewReader(subject), &out); err != nil {
		t.Fatal(err)
	}
	var found scan.Findings
	if err := json.Unmarshal(out.Bytes(), &found); err != nil {
		t.Fatal(err)
	}
	if len(found.Unknown) > 0 {
		t.Errorf("unknown: %v", found.Unknown)
	}
	var lines []string
	for _, v := range found.Vulnerabilities {
		lines = append(lines, fmt.Sprintf("%s %s %s fixed in %v", v.ID, v.Package, v.Version, v.Fixed))
	}
	slices.Sort(lines)
	return lines
}

func grypeFindings(t *testing.T, grype, database, artifact string) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, grype, "-q", "-o", "json", artifact)
	cmd.Env = append(os.Environ(), "TMPDIR=/var/tmp", "GRYPE_DB_CACHE_DIR="+database, "GRYPE_DB_AUTO_UPDATE=false",
		"GRYPE_DB_VALIDATE_AGE=false",
		"GRYPE_CHECK_FOR_APP_UPDATE=false")
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("grype: %v\n%s", err, complaints.String())
	}
	var report struct {
		Matches []struct {
			Vulnerability struct {
				ID  string
				Fix struct{ Versions []string }
			}
			RelatedVulnerabilities []struct{ ID string }
			Artifact               struct{ Name, Version string }
		}
	}
	if err := json.Unmarshal(out, &report); err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, m := range report.Matches {
		ids := []string{m.Vulnerability.ID}
		for _, related := range m.RelatedVulnerabilities {
			ids = append(ids, related.ID)
		}
		id, _ := advisories.Identify(ids)
		lines = append(lines,
			fmt.Sprintf("%s %s %s fixed in %v", id, m.Artifact.Name, m.Artifact.Version, m.Vulnerability.Fix.Versions))
	}
	slices.Sort(lines)
	return slices.Compact(lines) // the same package in several places
}

// referenceDatabase has grype's tools make a database, and returns the folder in which grype looks for it.
func referenceDatabase(t *testing.T, w workshop) string {
	t.Helper()
	files, err := filepath.Glob("testdata/records/*-*.json")
	if err != nil || len(files) < 10 {
		t.Fatalf("records: %v, %v", files, err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		provider, schema, item := published(t, data)
		envelope, err := json.Marshal(map[string]any{
			"schema":     "https://raw.githubusercontent.com/anchore/vunnel/main/schema/vulnerability/" + schema + ".json",
			"identifier": filepath.Base(file), "item": item,
		})
		if err != nil {
			t.Fatal(err)
		}
		w.files("published", map[string]string{provider + "/results/" + filepath.Base(file): string(envelope)})
	}
	database := w.path("database")
	testdb.BuildFromFlatFileDir(t, time.Date(2025, 12, 1, 0, 0, 0, 0, time.UTC), filepath.Join(database, "6"),
		w.path("published"), "**")
	if _, err := grypedb.WriteImportMetadata(afero.NewOsFs(), filepath.Join(database, "6"), "test"); err != nil {
		t.Fatal(err)
	}
	return database
}

// published returns a record of OSV as grype's tools get it from its publisher.
func published(t *testing.T, data []byte) (provider, schema string, item any) {
	t.Helper()
	var r struct {
		ID        string
		Published string
		Modified  string
		Aliases   []string
		Upstream  []string
		Affected  []struct {
			Package struct{ Ecosystem, Name string }
			Ranges  []struct{ Events []map[string]string }
		}
		Specific struct{ Severity string } `json:"database_specific"`
	}
	if err := json.Unmarshal(data, &r); err != nil {
		t.Fatal(err)
	}
	if strings.HasPrefix(r.ID, "GO-") {
		return "govulndb", "osv/schema-1.6.1", json.RawMessage(data)
	}
	var fixes []map[string]any
	for _, a := range r.Affected {
		var parts []string
		fixed := "None"
		for _, event := range a.Ranges[0].Events {
			if from := event["introduced"]; from != "" && from != "0" {
				parts = append(parts, ">= "+from)
			}
			if event["fixed"] != "" {
				fixed = event["fixed"]
				parts = append(parts, "< "+fixed)
			}
		}
		family, release, _ := strings.Cut(a.Package.Ecosystem, ":")
		if release != "" {
			namespace := strings.ToLower(family) + ":" + strings.TrimPrefix(release, "v")
			fixes = append(fixes, map[string]any{
				"Name": a.Package.Name, "NamespaceName": namespace, "Version": fixed,
				"VersionFormat": map[string]string{"Debian": "dpkg", "Alpine": "apk"}[family],
			})
			provider = strings.ToLower(family)
			item = map[string]any{"Vulnerability": map[string]any{
				"Name": r.Upstream[0], "NamespaceName": namespace, "Severity": "Unknown", "FixedIn": fixes,
				"Link": "https://example.com",
			}}
			continue
		}
		ecosystem := map[string]string{"npm": "npm", "PyPI": "python", "Maven": "java"}[family]
		fixes = append(fixes, map[string]any{
			"ecosystem": ecosystem, "identifier": fixed, "name": a.Package.Name, "namespace": "github:" + ecosystem,
			"range": strings.Join(parts, ","),
		})
		provider = "github"
		item = map[string]any{"Vulnerability": map[string]any{}, "Advisory": map[string]any{
			"CVE": r.Aliases, "FixedIn": fixes, "Severity": r.Specific.Severity, "ghsaId": r.ID,
			"published": r.Published, "updated": r.Modified,
			"url": "https://github.com/advisories/" + r.ID,
		}}
	}
	if provider == "github" {
		return provider, "github-security-advisory/schema-1.0.3", item
	}
	return provider, "os/schema-1.1.0", item
}
