package machine

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
)

// imagePrefix is the prefix of kernel packages of Debian and Ubuntu. The kernel's release follows it.
const imagePrefix = "linux-image-"

// restartReasons returns the reasons why a machine needs a restart.
func restartReasons(root, kernel string, status *dpkgStatus) []string {
	var out []string
	if _, err := os.Stat(filepath.Join(root, "run/reboot-required")); err == nil { // Debian and Ubuntu
		reason := "/run/reboot-required asks for it"
		if packages := readWords(filepath.Join(root, "run/reboot-required.pkgs")); len(packages) > 0 {
			reason = "it was asked for by " + english.Some(packages, 3)
		}
		out = append(out, reason)
	}
	if _, err := os.Stat(filepath.Join(root, "run/reboot-needed")); err == nil { // SUSE
		out = append(out, "/run/reboot-needed asks for it")
	}
	if _, err := os.Stat(filepath.Join(root, "run/ostree/staged-deployment")); err == nil { // Fedora CoreOS, Silverblue
		out = append(out, "another version of the operating system is staged")
	}
	if newest := newestKernel(root, kernel); newest != "" {
		out = append(out, "kernel "+newest+" is installed, and "+kernel+" runs")
	} else if installed, runs := status.versions[imagePrefix+kernel], kernelBuild(root); installed != "" &&
		runs != "" && !isSameBuild(installed, runs) {
		out = append(out, "kernel "+kernel+" is installed in version "+installed+", and "+runs+" runs")
	}
	if replaced := replacedFiles(root); len(replaced) > 0 {
		out = append(out, "the first process still uses files that were replaced: "+english.Some(replaced, 3))
	}
	return out
}

// readWords returns the words of a file, sorted and without duplicates.
func readWords(name string) []string {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(strings.Fields(string(data)))))
}

// newestKernel returns the newest installed kernel of the running kernel's flavor, if it is newer than the running one;
// empty: there is none. In some clouds the running kernel is not from the machine's disk. Then no installed kernel has
// its flavor.
func newestKernel(root, running string) string {
	newest := running
	for _, release := range installedKernels(root) {
		if flavorOf(release) == flavorOf(running) && compareReleases(release, newest) > 0 {
			newest = release
		}
	}
	if newest == running {
		return ""
	}
	return newest
}

// installedKernels returns the releases of the kernels on the machine's disk.
func installedKernels(root string) (releases []string) {
	for _, pattern := range []string{
		"boot/vmlinuz-*", "boot/vmlinux-*", "boot/Image-*", "lib/modules/*/vmlinuz", "usr/lib/modules/*/vmlinuz",
		"usr/share/kernel/*/kernel.release", // Alpine, whose kernels have no release in their names
	} {
		found, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, file := range found {
			switch name := filepath.Base(file); name {
			case "kernel.release":
				releases = append(releases, readWords(file)...)
			case "vmlinuz":
				releases = append(releases, filepath.Base(filepath.Dir(file)))
			default:
				_, release, _ := strings.Cut(name, "-")
				releases = append(releases, release)
			}
		}
	}
	return releases
}

var (
	// versionPart matches the version at the start of a kernel's release.
	versionPart = regexp.MustCompile(`^\d+(?:[.-]\d+)*`)
	// distributionPart matches the distribution's release that a kernel was built for.
	distributionPart = regexp.MustCompile(
		`^(?:[.+~](?:el|fc|amzn|deb|bpo|ph|cm|azl|mga|oe)\d*(?:(?:[._+]|sp)\d+)*|-arch\d+(?:-\d+)?)+`)
)

// flavorOf returns the flavor of a kernel's release. Kernels replace only kernels of the same flavor. Examples:
// "-amd64" and "-cloud-amd64" of Debian, ".x86_64" and ".x86_64+debug" of Fedora, "uek.x86_64" of Oracle.
func flavorOf(release string) string {
	rest := release[len(versionPart.FindString(release)):]
	return rest[len(distributionPart.FindString(rest)):]
}

var number = regexp.MustCompile(`\d+`)

// compareReleases compares two releases by their versions, and then by the numbers of the distribution. These are not
// part of the version: 4.18.0-348.el8 is older than 4.18.0-348.7.1.el8_5.
func compareReleases(a, b string) int {
	return cmp.Or(compareNumbers(versionPart.FindString(a), versionPart.FindString(b)),
		compareNumbers(strings.TrimSuffix(a, flavorOf(a)), strings.TrimSuffix(b, flavorOf(b))))
}

// compareNumbers compares two texts by the numbers in them.
func compareNumbers(a, b string) int {
	return slices.CompareFunc(number.FindAllString(a, -1), number.FindAllString(b, -1), func(x, y string) int {
		m, _ := strconv.ParseUint(x, 10, 64)
		n, _ := strconv.ParseUint(y, 10, 64)
		return cmp.Compare(m, n)
	})
}

// builds match the package version of the running kernel. The keys are the files of /proc in which distributions write
// it.
var builds = map[string]*regexp.Regexp{
	"version":           regexp.MustCompile(`#\d+ .*\bDebian (\d\S*)`),
	"version_signature": regexp.MustCompile(`^Ubuntu (\d\S*?)-[a-z]\S* `),
}

// signedAgain matches what Ubuntu adds to the version of a package when it signs the same kernel again.
var signedAgain = regexp.MustCompile(`\+\d+$`)

// isSameBuild reports whether the package with the installed version contains the running kernel.
func isSameBuild(installed, running string) bool {
	return installed == running || signedAgain.ReplaceAllString(installed, "") == running
}

// kernelBuild returns the package version of the running kernel; empty: it is unknown.
func kernelBuild(root string) string {
	for name, build := range builds {
		if m := build.FindStringSubmatch(readProc(root, name)); m != nil {
			return m[1]
		}
	}
	return ""
}

// replacedFiles returns the files of systemd and the C library that process 1 still uses, although they were replaced
// on disk. Other programs can be restarted without a restart of the machine.
func replacedFiles(root string) []string {
	data, err := os.ReadFile(filepath.Join(root, "proc/1/maps"))
	if err != nil {
		return nil // only root can read it
	}
	var out []string
	for line := range strings.Lines(string(data)) {
		file, gone := strings.CutSuffix(strings.TrimSpace(line), " (deleted)")
		at := strings.IndexByte(file, '/')
		if !gone || at < 0 {
			continue
		}
		name := path.Base(file[at:])
		if slices.ContainsFunc([]string{"libc.so", "libc-2", "ld-linux", "ld-2", "ld-musl", "systemd", "libsystemd"},
			func(known string) bool { return strings.HasPrefix(name, known) }) &&
			!slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}
