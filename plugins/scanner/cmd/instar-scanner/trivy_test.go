package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/sdk/scan"
)

// trivyEntries are the buckets, keys and values of a database of Trivy.
var trivyEntries = [][]string{
	{
		"vulnerability", "CVE-2023-5363",
		`{"LastModifiedDate": "2025-10-01T00:00:00Z", "VendorSeverity": {"nvd": 3, "ubuntu": 2, "amazon": 1}}`,
	},
	{
		"vulnerability", "CVE-2021-23337",
		`{"LastModifiedDate": "2025-08-01T00:00:00Z", "VendorSeverity": {"ghsa": 3, "nvd": 2}}`,
	},
	{"vulnerability", "SUSE-SU-2023:4189-1", `{"Severity": "HIGH"}`},
	{"data-source", "ubuntu 22.04", `{"ID": "ubuntu"}`},
	{"data-source", "amazon linux 2023", `{"ID": "amazon"}`},
	{"debian 12", "openssl", "CVE-2023-5363", `{"FixedVersion": "3.0.11-1~deb12u2", "VendorIDs": ["DSA-5532-1"]}`},
	{"debian 12", "zlib", "CVE-2023-45853", `{"Status": 5, "Severity": 1}`},
	{"ubuntu 22.04", "openssl", "CVE-2023-5363", `{"FixedVersion": "3.0.2-0ubuntu1.12"}`},
	{"ubuntu 16.04-ESM", "systemd", "CVE-2021-33910", `{"FixedVersion": "229-4ubuntu21.31+esm1"}`},
	{"amazon linux 2023", "openssl", "CVE-2023-5363", `{"FixedVersion": "1:3.0.8-1.amzn2023.0.9"}`},
	{"SUSE Linux Enterprise 15.5", "openssl-3", "SUSE-SU-2023:4189-1", `{"FixedVersion": "3.0.8-150500.5.14.1"}`},
	{"wolfi", "openssl", "CVE-2023-5363", `{"FixedVersion": "3.1.4-r0"}`},
	{"alma 8", "nodejs:18::nodejs", "CVE-2023-44487", `{"FixedVersion": "1:18.18.2-1.module_el8.8.0+3643+a3b24717"}`},
	{
		"npm::GitHub Security Advisory Npm", "lodash", "CVE-2021-23337",
		`{"PatchedVersions": ["4.17.21"], "VulnerableVersions": ["<4.17.21"]}`,
	},
	{
		"npm::GitHub Security Advisory Npm", "minimist", "CVE-2021-44906",
		`{"PatchedVersions": ["1.2.6", "0.2.4"], "VulnerableVersions": [">=1.0.0, <1.2.6", "<0.2.4"]}`,
	},
	{
		"npm::Node.js Ecosystem Security Working Group", "hoek", "CVE-2018-3728",
		`{"PatchedVersions": [">=5.0.3"], "VulnerableVersions": [">=5.0.0 <5.0.3"]}`,
	},
	{"npm::Node.js Ecosystem Security Working Group", "ws", "CVE-2016-10542", `{"VulnerableVersions": ["^1.0.0"]}`},
	{
		"rubygems::Ruby Advisory Database", "rack", "CVE-2022-44570",
		`{"PatchedVersions": [">= 3.0.4.1", "~> 2.0.9, >= 2.0.9.2", "~> 2.2.6, >= 2.2.6.2"], "UnaffectedVersions": ` +
			`["< 1.5.0"]}`,
	},
	{"Red Hat", "openssl", "CVE-2023-5363", `{"Entries": [{"Affected": [1]}]}`},
}

// trivyArchive writes a database as Trivy downloads it.
func trivyArchive(t *testing.T, dir string) string {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(dir, "trivy.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, entry := range trivyEntries {
			bucket, err := tx.CreateBucketIfNotExists([]byte(entry[0]))
			if err != nil {
				return err
			}
			if len(entry) == 4 {
				bucket, err = bucket.CreateBucketIfNotExists([]byte(entry[1]))
				if err != nil {
					return err
				}
			}
			if err := bucket.Put([]byte(entry[len(entry)-2]), []byte(entry[len(entry)-1])); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	archive := filepath.Join(dir, "db.tar.gz")
	if out, err := exec.Command("tar", "-C", dir, "-czf", archive, "trivy.db").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	return archive
}

func TestTrivyDatabase(t *testing.T) {
	dir := t.TempDir()
	told, err := advisories.Read(trivyArchive(t, dir), filepath.Join(dir, "advisories"))
	if err != nil || told.Format != "trivy-db" || told.Records != 13 || told.Unreadable != 1 {
		t.Fatalf("it is read as %+v, error %v", told, err)
	}
	of := func(distribution, release, kind, name, version, more string) string {
		return fmt.Sprintf(`"distributions": [{"type": %q, "version": %q}], "packages": [{"type": %q, "name": %q, `+
			`"version": %q, "distribution": 0%s}]`,
			distribution, release, kind, name, version, more)
	}
	library := func(kind, name, version string) string {
		return fmt.Sprintf(`"packages": [{"type": %q, "name": %q, "version": %q}]`, kind, name, version)
	}
	cases := [][2]string{
		{
			of("debian", "12", "deb", "libssl3", "3.0.9-1", `, "upstreams": [{"name": "openssl"}]`),
			"CVE-2023-5363 high [3.0.11-1~deb12u2]",
		},
		{
			of("debian", "12", "deb", "zlib1g-dev", "1:1.2.13.dfsg-1", `, "upstreams": [{"name": "zlib"}]`),
			"CVE-2023-45853 low []",
		},
		{of("ubuntu", "22.04", "deb", "openssl", "3.0.2-0ubuntu1.10", ""), "CVE-2023-5363 medium [3.0.2-0ubuntu1.12]"},
		{of("ubuntu", "16.04", "deb", "systemd", "229-4ubuntu21.31", ""), "CVE-2021-33910 unknown []"},
		{of("ubuntu", "16.04", "deb", "systemd", "229-4ubuntu21.31+esm1", ""), ""},
		{
			of("amazonlinux", "2023", "rpm", "openssl", "1:3.0.8-1.amzn2023.0.8", ""),
			"CVE-2023-5363 low [1:3.0.8-1.amzn2023.0.9]",
		},
		{of("sles", "15.5", "rpm", "openssl-3", "3.0.8-150500.5.8.1", ""), "SUSE-SU-2023:4189-1 high [3.0.8-150500.5.14.1]"},
		{of("wolfi", "20230201", "apk", "openssl", "3.1.3-r0", ""), "CVE-2023-5363 high [3.1.4-r0]"},
		{
			of("almalinux", "8.8", "rpm", "nodejs", "1:18.17.1-1.module_el8.8.0+3613+1ed8c91d",
				`, "rpm": {"module": "nodejs:18:8080020230925:63b34585"}`),
			"CVE-2023-44487 unknown [1:18.18.2-1.module_el8.8.0+3643+a3b24717]",
		},
		{
			of("almalinux", "8.8", "rpm", "nodejs", "1:16.20.2-3.module_el8.8.0+3642+c1b3f1a2",
				`, "rpm": {"module": "nodejs:16:8080020231019:63b34585"}`), "",
		},
		{of("redhat", "9.2", "rpm", "openssl", "1:3.0.7-6.el9_2", ""), "no advisories for rhel 9.2"},
		{library("npm", "lodash", "4.17.20"), "CVE-2021-23337 high [4.17.21]"},
		{library("npm", "minimist", "0.2.0"), "CVE-2021-44906 unknown [0.2.4]"},
		{library("npm", "hoek", "5.0.1"), "CVE-2018-3728 unknown [5.0.3]"},
		{library("npm", "ws", "1.0.1"), "CVE-2016-10542 about ws could not be read"},
		{library("gem", "rack", "1.4.7"), ""},
		{library("gem", "rack", "1.5.0"), "CVE-2022-44570 unknown [2.0.9.2]"},
		{library("gem", "rack", "2.0.9.2"), ""},
		{library("gem", "rack", "2.1.0"), "CVE-2022-44570 unknown [2.2.6.2]"},
		{library("gem", "rack", "2.2.10"), ""},
		{library("gem", "rack", "3.0.4"), "CVE-2022-44570 unknown [3.0.4.1]"},
		{library("gem", "rack", "3.1.0"), ""},
	}
	var in, out bytes.Buffer
	for _, c := range cases {
		fmt.Fprintf(&in, `{"id": "a", "content": {"format": 1, %s}}`, c[0])
	}
	if err := run(t.Context(), []string{"match", "-advisories", filepath.Join(dir, "advisories")}, &in, &out); err != nil {
		t.Fatal(err)
	}
	answers := json.NewDecoder(&out)
	for _, c := range cases {
		var found scan.Findings
		if err := answers.Decode(&found); err != nil {
			t.Fatal(err)
		}
		got := found.Unknown
		for _, v := range found.Vulnerabilities {
			got = append(got, fmt.Sprint(v.ID, " ", v.Severity, " ", v.Fixed))
		}
		if strings.Join(got, "; ") != c[1] {
			t.Errorf("%s: %q, not %q", c[0], got, c[1])
		}
	}
}
