package bill

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/anchore/grype/grype/pkg"
	syftpkg "github.com/anchore/syft/syft/pkg"
	_ "github.com/glebarez/sqlite" // databases of RPM

	"github.com/instarhq/instar/sdk/scan"
)

// debian is a machine with two kernels, of which the older one runs, in an earlier build than that on its disk.
const debian = `Package: linux-image-6.1.0-30-amd64
Status: install ok installed
Architecture: amd64
Source: linux-signed-amd64 (6.1.126+1)
Version: 6.1.126-1

Package: linux-image-6.1.0-31-amd64
Status: install ok installed
Architecture: amd64
Source: linux-signed-amd64 (6.1.128+1)
Version: 6.1.128-1

Package: linux-headers-6.1.0-31-common
Status: install ok installed
Architecture: all
Source: linux
Version: 6.1.128-1

Package: removed
Status: deinstall ok config-files
Architecture: all
Version: 1

Package: openssl
Status: install ok installed
Architecture: amd64
Version: 3.0.15-1~deb12u1
`

// machineAt has the files that a node copies for the scanner.
func machineAt(t *testing.T, kernel string) string {
	t.Helper()
	return machineWith(t, map[string]string{
		"var/lib/dpkg/status": debian, scan.KernelFile: kernel,
		"etc/os-release": "ID=debian\nVERSION_ID=\"12\"\nVERSION_CODENAME=bookworm\n" +
			"PRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\n",
	})
}

func machineWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Of the kernels of a machine only the one that runs counts, in the version that runs.
func TestMachine(t *testing.T) {
	for kernel, want := range map[string]string{
		"6.1.0-30-amd64 6.1.124-1": "linux-image-6.1.0-30-amd64 6.1.124-1 linux, openssl 3.0.15-1~deb12u1",
		"6.1.0-29-amd64 6.1.123-1": "linux-image-6.1.0-29-amd64 6.1.123-1 linux, openssl 3.0.15-1~deb12u1",
		"6.18.44-cloud":            "openssl 3.0.15-1~deb12u1",
	} {
		content, err := Make(scan.KindMachine, machineAt(t, kernel))
		if err != nil {
			t.Fatal(err)
		}
		var found []string
		for _, p := range content.Packages {
			text := p.Name + " " + p.Version
			for _, source := range p.Upstreams {
				text += " " + source.Name
			}
			if p.Distribution == nil || content.Distributions[*p.Distribution].Version != "12" {
				t.Errorf("kernel %s: %s is of no distribution", kernel, p.Name)
			}
			found = append(found, text)
		}
		if len(content.Unread) > 0 {
			t.Errorf("not read: %v", content.Unread)
		}
		if got := strings.Join(found, ", "); !sameNames(got, want) {
			t.Errorf("kernel %s: the bill has %s, not %s", kernel, got, want)
		}
	}
}

func sameNames(a, b string) bool {
	count := map[string]int{}
	for _, name := range strings.Split(a, ", ") {
		count[name]++
	}
	for _, name := range strings.Split(b, ", ") {
		count[name]--
	}
	for _, n := range count {
		if n != 0 {
			return false
		}
	}
	return true
}

// RPM keeps several versions of the same package with a kernel.
func TestKernelsOfRPM(t *testing.T) {
	installed := func() []pkg.Package {
		var all []pkg.Package
		for _, p := range [][2]string{
			{"kernel-core", "5.14.0-362.8.1.el9_3"},
			{"kernel-core", "5.14.0-427.13.1.el9_4"},
			{"kernel-tools", "5.14.0-427.13.1.el9_4"},
			{"glibc", "2.34-100.el9"},
		} {
			all = append(all, pkg.Package{Name: p[0], Version: p[1], Type: syftpkg.RpmPkg})
		}
		return all
	}
	for release, want := range map[string]string{
		"5.14.0-362.8.1.el9_3.x86_64": "kernel-core 5.14.0-362.8.1.el9_3, kernel-tools 5.14.0-427.13.1.el9_4, glibc " +
			"2.34-100.el9",
		"5.14.0-427.13.1.el9_4.x86_64": "kernel-core 5.14.0-427.13.1.el9_4, kernel-tools 5.14.0-427.13.1.el9_4, " +
			"glibc 2.34-100.el9",
	} {
		var found []string
		for _, p := range (kernel{release: release}).alone(installed()) {
			found = append(found, p.Name+" "+p.Version)
		}
		if got := strings.Join(found, ", "); got != want {
			t.Errorf("%s runs: %s, not %s", release, got, want)
		}
	}
}

// Packages of other kernels do not count, whatever their flavour. The running one counts once.
func TestOtherKernels(t *testing.T) {
	for _, c := range []struct {
		release     string
		kind        syftpkg.Type
		kept, other []string
	}{
		{
			"6.5.0-1020-aws", syftpkg.DebPkg,
			[]string{"linux-image-6.5.0-1020-aws 1", "linux-tools-common 1", "linux-image-generic-hwe-22.04 1"},
			[]string{"linux-aws-6.5-tools-6.5.0-1018 1", "linux-cloud-tools-6.5.0-1018-aws 1", "linux-modules-6.5.0-1020-aws 1"},
		},
		{
			"5.15.0-204.147.6.2.el9uek.x86_64", syftpkg.RpmPkg,
			[]string{"kernel-uek-core 0:5.15.0-204.147.6.2.el9uek", "kernel-tools 0:5.14.0-362.8.1.el9_3"},
			[]string{"kernel-core 0:5.14.0-362.8.1.el9_3", "kernel-modules-core 0:5.14.0-362.8.1.el9_3"},
		},
		{
			"5.14.21-150500.55.7-default", syftpkg.RpmPkg,
			[]string{"kernel-default 5.14.21-150500.55.7.1"},
			[]string{"kernel-default 5.14.21-150500.55.73.1"},
		},
	} {
		var installed []pkg.Package
		for _, text := range slices.Concat(c.kept, c.other) {
			name, version, _ := strings.Cut(text, " ")
			installed = append(installed, pkg.Package{Name: name, Version: version, Type: c.kind})
		}
		var found []string
		for _, p := range (kernel{release: c.release}).alone(installed) {
			found = append(found, p.Name+" "+p.Version)
		}
		if !slices.Equal(found, c.kept) {
			t.Errorf("%s runs: %q, not %q", c.release, found, c.kept)
		}
	}
}

// The kernel was upgraded, and the machine has not restarted.
func TestKernelOfAlpine(t *testing.T) {
	for _, database := range []string{"lib/apk/db/installed", "usr/lib/apk/db/installed"} {
		content, err := Make(scan.KindMachine, machineWith(t, map[string]string{
			database:         "P:linux-virt\nV:6.6.100-r0\nA:x86_64\no:linux-lts\n\nP:musl\nV:1.2.5-r1\nA:x86_64\no:musl\n\n",
			"etc/os-release": "ID=alpine\nVERSION_ID=3.20.7\n", scan.KernelFile: "6.6.58-1-virt",
		}))
		if err != nil {
			t.Fatal(err)
		}
		var found []string
		for _, p := range content.Packages {
			found = append(found, p.Name+" "+p.Version)
		}
		if want := []string{"linux-virt 6.6.58-r1", "musl 1.2.5-r1"}; !slices.Equal(found, want) ||
			strings.Contains(fmt.Sprint(content.Packages), "6.6.100") {
			t.Errorf("%s: %+v, want %q, and the installed kernel nowhere", database, content.Packages, want)
		}
	}
}

// The program of this test contains the same libraries as the scanner.
func TestMachineWithTheScanner(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	dir := machineAt(t, "")
	if err := os.WriteFile(filepath.Join(dir, "instar-scanner"), program, 0o600); err != nil {
		t.Fatal(err)
	}
	content, err := Make(scan.KindMachine, dir)
	if err != nil || len(content.Unread) > 0 {
		t.Fatalf("not read: %v, error %v", content.Unread, err)
	}
	found := false
	for _, p := range content.Packages {
		found = found || p.Name == "stdlib"
		if p.Version == "UNKNOWN" {
			t.Errorf("%s has no version", p.Name)
		}
	}
	if !found {
		t.Error("the bill does not have Go's standard library")
	}
}
