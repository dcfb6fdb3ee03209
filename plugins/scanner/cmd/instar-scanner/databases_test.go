package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/glebarez/sqlite"
	"gorm.io/gorm"

	"github.com/instarhq/instar/plugins/scanner/advisories"
)

// A database that has lost a part is never taken for one with fewer advisories.
func TestDamagedDatabase(t *testing.T) {
	dir := t.TempDir()
	folder := filepath.Join(dir, "advisories")
	records := filepath.Join(dir, "records.tar")
	if out, err := exec.Command("tar", "-C", "testdata/records", "-cf", records, ".").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	if _, err := advisories.Read(records, folder); err != nil {
		t.Fatal(err)
	}
	//nolint:lll // the lines are data
	const subject = `{"id": "a", "content": {"format": 1, "distributions": [{"type": "debian", "version": "12", "codename": "bookworm"}], "packages": [
		{"name": "libssl3", "version": "3.0.9-1", "type": "deb", "distribution": 0, "upstreams": [{"name": "openssl"}]},
		{"name": "lodash", "version": "4.17.20", "type": "npm", "language": "javascript"}]}}`
	match := func(folder string) (string, error) {
		var out bytes.Buffer
		err := run(t.Context(), []string{"match", "-advisories", folder}, strings.NewReader(subject), &out)
		return out.String(), err
	}
	whole, err := match(folder)
	if err != nil || strings.Count(whole, "CVE-") != 3 { // one of them as an alias, too
		t.Fatalf("found %s, error %v", whole, err)
	}
	data, err := os.ReadFile(filepath.Join(folder, "vulnerability.db"))
	if err != nil {
		t.Fatal(err)
	}
	const page = 4096
	failed := 0
	for at := 0; at+page <= len(data); at += page {
		copied := filepath.Join(dir, "copy-"+strconv.Itoa(at/page))
		if err := os.CopyFS(copied, os.DirFS(folder)); err != nil {
			t.Fatal(err)
		}
		damaged := slices.Concat(data[:at], make([]byte, page), data[at+page:])
		if err := os.WriteFile(filepath.Join(copied, "vulnerability.db"), damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if found, err := match(copied); err != nil {
			failed++
		} else if found != whole {
			t.Errorf("without page %d, found %s", at/page, found)
		}
	}
	if failed == 0 {
		t.Error("no damage was noticed")
	}
}

// Grype's older databases are SQLite, too, with other tables.
func TestOlderGrypeDatabase(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "vulnerability.db")
	db, err := gorm.Open(sqlite.Open(file), &gorm.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Exec("CREATE TABLE vulnerability (pk INTEGER PRIMARY KEY, id TEXT)").Error; err != nil {
		t.Fatal(err)
	}
	if raw, err := db.DB(); err != nil || raw.Close() != nil {
		t.Fatal(err)
	}
	_, err = advisories.Read(file, filepath.Join(dir, "advisories"))
	if err == nil || !strings.Contains(err.Error(), "vulnerability.db is not a database of Grype's format 6") {
		t.Errorf("error %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "advisories")); err == nil {
		t.Error("something is left of it")
	}
}
