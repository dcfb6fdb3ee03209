// Package scannertest is a small scanner for tests. It implements the contract of sdk/scan, and reads formats of its
// own: an artifact is any file with lines such as "package openssl 3.0.1 deb", or a CycloneDX document; a machine has
// the database of dpkg; and advisories are JSON objects, one per line:
//
//	{"id": "CVE-2026-1", "package": "openssl", "fixed": ["3.0.2"], "severity": "high",
//	 "modified": "2026-01-02T00:00:00Z"}
//
// A line "scanner: hang", "scanner: memory" or "scanner: fail" in an artifact has it do so.
package scannertest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/sdk/scan"
)

// Version is the version that it reports.
const Version = "test-scanner 1.0.0"

// Run is called at the beginning of a TestMain. If the test binary was started as a scanner, it is one, and ends.
func Run() {
	if filepath.Base(os.Args[0]) == scanner.Name {
		os.Exit(Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
}

// Install makes the scanner in a directory, out of the test binary, and returns its path. The binary's TestMain calls
// Run.
func Install(t testing.TB, dir string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	path := scanner.Path(dir)
	if err := os.Symlink(self, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// Main is the program.
func Main(args []string, in io.Reader, out, problems io.Writer) int {
	err := errors.New("usage: bill KIND:PATH | advisories -into DIR FILE | match -advisories DIR")
	if len(args) > 0 {
		switch args[0] {
		case "bill":
			err = sbom(args[1], out)
		case "advisories":
			err = advisories(args[1:], out)
		case "match":
			err = match(args[1:], in, out)
		}
	}
	if err != nil {
		_, _ = fmt.Fprintln(problems, err)
		return 1
	}
	return 0
}

type content struct {
	Packages []scan.Package `json:"packages"`
}

var (
	line    = regexp.MustCompile(`(?m)^package (\S+) (\S+) (\S+)$`)
	debian  = regexp.MustCompile(`(?ms)^Package: (\S+)\n(?:.*?\n)??Version: (\S+)$`)
	command = regexp.MustCompile(`(?m)^scanner: (\w+)$`)
)

func sbom(what string, out io.Writer) error {
	_, path, _ := strings.Cut(what, ":")
	if strings.HasPrefix(what, string(scan.KindMachine)) {
		path = filepath.Join(path, "var/lib/dpkg/status")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if found := command.FindSubmatch(data); found != nil {
		if err := behave(string(found[1])); err != nil {
			return err
		}
	}
	c := content{Packages: []scan.Package{}}
	for _, m := range line.FindAllSubmatch(data, -1) {
		name, version, kind := string(m[1]), string(m[2]), string(m[3])
		c.Packages = append(c.Packages, scan.Package{
			Name: name, Version: version, Type: kind, PURL: "pkg:" + kind + "/" + name + "@" + version,
		})
	}
	for _, m := range debian.FindAllSubmatch(data, -1) {
		c.Packages = append(c.Packages, scan.Package{Name: string(m[1]), Version: string(m[2]), Type: "deb"})
	}
	var cyclone struct{ Components []scan.Package }
	if json.Unmarshal(data, &cyclone) == nil {
		for _, p := range cyclone.Components {
			p.Type, _, _ = strings.Cut(strings.TrimPrefix(p.PURL, "pkg:"), "/") // what CycloneDX calls type is another thing
			c.Packages = append(c.Packages, p)
		}
	}
	if len(c.Packages) == 0 && strings.HasPrefix(what, string(scan.KindBill)) {
		return errors.New(path + " is not a bill of materials")
	}
	encoded, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(scan.Bill{Scanner: Version, Packages: len(c.Packages), Content: encoded})
}

func behave(how string) error {
	switch how {
	case "hang":
		<-time.After(time.Hour)
	case "memory":
		var all [][]byte
		for {
			all = append(all, bytes.Repeat([]byte{1}, 64<<20))
			if len(all) > 1<<8 {
				return errors.New("16 GiB were not too much")
			}
		}
	}
	return errors.New("the artifact cannot be read: " + how)
}

type advisory struct {
	ID       string        `json:"id"`
	Package  string        `json:"package"`
	Fixed    []string      `json:"fixed"`
	Severity scan.Severity `json:"severity"`
	Modified time.Time     `json:"modified"`
	// Type is that of the packages which its set has advisories for; empty: the scanner does not say.
	Type string `json:"type"`

	folder int // the position of its set
}

const records = "records.jsonl"

func advisories(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("advisories", flag.ContinueOnError)
	into := flags.String("into", "", "the new folder")
	if err := flags.Parse(args); err != nil {
		return err
	}
	data, err := os.ReadFile(flags.Arg(0))
	if err != nil {
		return err
	}
	told := scan.Advisories{Format: "test"}
	var kept []byte
	for text := range bytes.Lines(data) {
		var a advisory
		text = text[bytes.LastIndexByte(text, 0)+1:] // the rest of an archive
		if !bytes.HasPrefix(text, []byte("{")) {
			continue
		}
		if err := json.Unmarshal(text, &a); err != nil || a.Package == "" {
			told.Unreadable++
			told.Examples = append(told.Examples, "it names no package")
			continue
		}
		told.Records++
		if a.Modified.After(told.Built) {
			told.Built = a.Modified
		}
		kept = append(append(kept, bytes.TrimSpace(text)...), '\n')
	}
	if told.Records == 0 {
		return errors.New("the file has no advisories in a supported format")
	}
	if err := os.MkdirAll(*into, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(*into, records), kept, 0o600); err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(told)
}

// folders is a flag that may be there several times.
type folders []string

// String implements flag.Value.
func (f *folders) String() string { return strings.Join(*f, ",") }

// Set implements flag.Value.
func (f *folders) Set(dir string) error { *f = append(*f, dir); return nil }

func match(args []string, in io.Reader, out io.Writer) error {
	var from folders
	flags := flag.NewFlagSet("match", flag.ContinueOnError)
	flags.Var(&from, "advisories", "a folder")
	if err := flags.Parse(args); err != nil {
		return err
	}
	var known []advisory
	for position, dir := range from {
		data, err := os.ReadFile(filepath.Join(dir, records))
		if err != nil {
			return err
		}
		for text := range bytes.Lines(data) {
			var a advisory
			if err := json.Unmarshal(text, &a); err != nil {
				return err
			}
			a.folder = position
			known = append(known, a)
		}
	}
	decoder := json.NewDecoder(bufio.NewReader(in))
	for {
		var subject scan.Subject
		err := decoder.Decode(&subject)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		found, err := compare(&subject, known)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(out).Encode(found); err != nil {
			return err
		}
	}
}

// compare finds the packages of a subject that advisories are about. A package named "poison" ends the program.
func compare(subject *scan.Subject, known []advisory) (scanner.Findings, error) {
	found := scanner.Findings{Findings: scan.Findings{ID: subject.ID}, Sources: map[string][]int{}}
	var c content
	if err := json.Unmarshal(subject.Content, &c); err != nil {
		return found, err
	}
	for _, p := range c.Packages {
		if p.Name == "poison" {
			return found, errors.New("the version of poison cannot be compared")
		}
		for _, a := range known {
			if a.Type == p.Type && a.Type != "" {
				found.Sources[p.Type] = append(found.Sources[p.Type], a.folder)
			}
			if a.Package == p.Name && !slices.Contains(a.Fixed, p.Version) {
				found.Vulnerabilities = append(found.Vulnerabilities, scan.Vulnerability{
					ID: a.ID, Package: p.Name, Version: p.Version, Type: p.Type, Fixed: a.Fixed, Severity: a.Severity,
				})
			}
		}
	}
	return found, nil
}
