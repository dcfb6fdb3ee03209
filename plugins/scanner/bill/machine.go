package bill

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/anchore/grype/grype/pkg"
	"github.com/anchore/syft/syft/artifact"
	syftpkg "github.com/anchore/syft/syft/pkg"

	"github.com/instarhq/instar/sdk/scan"
)

// kernel is the running kernel of a machine.
type kernel struct {
	release string // "6.1.0-31-amd64"
	version string // the version of its package; empty: unknown
}

func readKernel(dir string) (kernel, error) {
	data, err := os.ReadFile(filepath.Join(dir, scan.KernelFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return kernel{}, err
	}
	release, version, _ := strings.Cut(strings.TrimSpace(string(data)), " ")
	return kernel{release, version}, nil
}

// ofRelease matches packages of Debian and Ubuntu that belong to one kernel release, such as linux-image-6.1.0-31-amd64
// and linux-aws-6.5-tools-6.5.0-1020.
var ofRelease = regexp.MustCompile(
	`^linux-(?:.+-)?(?:image|image-unsigned|modules|modules-extra|headers|buildinfo|tools)-\d+\.\d`)

// alone removes the kernels that are installed but not running. Package managers keep the previous kernel, and its
// vulnerabilities do not affect the machine. The running kernel gets the version that is in memory: until a restart, it
// is older than the installed one. Its modules and tools are removed, too: each would repeat the thousands of findings
// of their source package.
func (k kernel) alone(packages []pkg.Package) []pkg.Package {
	if k.release == "" {
		return packages
	}
	debian, found := -1, false
	packages = slices.DeleteFunc(packages, func(p pkg.Package) bool {
		return p.Type == syftpkg.DebPkg && ofRelease.MatchString(p.Name) && !k.isImage(p.Name)
	})
	for i := range packages {
		p := &packages[i]
		if p.Type != syftpkg.DebPkg {
			continue
		}
		debian = i
		if k.isImage(p.Name) {
			found = true
			k.correct(p)
		}
	}
	if debian >= 0 && !found && k.version != "" { // it is running, but not installed any more
		p := pkg.Package{
			ID: "running-kernel", Name: "linux-image-" + k.release, Type: syftpkg.DebPkg, Distro: packages[debian].Distro,
		}
		p.Upstreams = []pkg.UpstreamPackage{{Name: "linux"}}
		k.correct(&p)
		packages = append(packages, p)
	}
	k.correctAlpine(packages)
	return k.aloneOfRPM(packages)
}

// withInstalledKernels prepares the kernels of an image, of which any may boot. Each counts once, under the source
// package that advisories name. Only the package of a kernel tells which fixes the distribution has added to it.
func withInstalledKernels(packages []pkg.Package) []pkg.Package {
	isImage := func(p pkg.Package) bool {
		return p.Type == syftpkg.DebPkg && ofRelease.MatchString(p.Name) && strings.HasPrefix(p.Name, "linux-image-")
	}
	for i := range packages {
		if isImage(packages[i]) {
			kernel{}.correct(&packages[i])
		}
	}

	hasImage := slices.ContainsFunc(packages, isImage)
	return slices.DeleteFunc(packages, func(p pkg.Package) bool {
		if p.Type == syftpkg.LinuxKernelPkg {
			return len(p.RelatedPackages[artifact.OwnershipByFileOverlapRelationship]) > 0
		}
		return hasImage && p.Type == syftpkg.DebPkg && ofRelease.MatchString(p.Name) && !isImage(p)
	})
}

// isImage reports whether a Debian package has the running kernel.
func (k kernel) isImage(name string) bool {
	return slices.Contains([]string{
		"linux-image-" + k.release, "linux-image-unsigned-" + k.release, "linux-image-" + k.release + "-unsigned",
	}, name)
}

var signed = regexp.MustCompile(`-signed(?:-(?:amd64|arm64|i386))?`)

// correct sets the version of the running kernel. It also sets the source package to the one that advisories name,
// because signed kernels have other source packages.
func (k kernel) correct(p *pkg.Package) {
	if k.version != "" {
		p.Version = k.version
		p.PURL = ""
	}
	for i := range p.Upstreams {
		p.Upstreams[i] = pkg.UpstreamPackage{Name: signed.ReplaceAllString(p.Upstreams[i].Name, ""), Version: k.version}
	}
}

// alpineRelease matches the release of an Alpine kernel: "6.6.100-0-lts" is the package linux-lts in version
// 6.6.100-r0.
var alpineRelease = regexp.MustCompile(`^(\d[\d.]*)-(\d+)-([a-z]\w*)$`)

// correctAlpine sets the version of the running kernel. apk replaces a kernel, and does not keep the previous one.
func (k kernel) correctAlpine(packages []pkg.Package) {
	m := alpineRelease.FindStringSubmatch(k.release)
	if m == nil {
		return
	}
	for i := range packages {
		if p := &packages[i]; p.Type == syftpkg.ApkPkg && p.Name == "linux-"+m[3] {
			kernel{k.release, m[1] + "-r" + m[2]}.correct(p)
			for n := range p.CPEs {
				p.CPEs[n].Attributes.Version = p.Version
			}
		}
	}
}

// bootable matches the RPM packages of a kernel in all its flavours. Tools such as kernel-tools do not depend on the
// running kernel.
var bootable = regexp.MustCompile(
	`^kernel[\d.]*(?:-(?:uek|rt|64k|debug|default|azure|lt|ml|core|modules|extra|optional|devel|base))*$`)

// aloneOfRPM does the same for RPM packages, which can be installed in several versions. If no package has the running
// kernel, all of them count.
func (k kernel) aloneOfRPM(packages []pkg.Package) []pkg.Package {
	release := k.release
	if at := strings.LastIndexAny(release, ".-"); at > 0 { // without the architecture, or SUSE's kernel flavour
		release = release[:at]
	}
	running := map[string]bool{}
	runs := func(p *pkg.Package) bool {
		return strings.HasPrefix(p.Version[strings.IndexByte(p.Version, ':')+1:]+".", release+".") // without the epoch
	}
	found := false
	for i := range packages {
		if p := &packages[i]; p.Type == syftpkg.RpmPkg && strings.HasPrefix(p.Name, "kernel") && runs(p) {
			running[p.Name], found = true, found || bootable.MatchString(p.Name)
		}
	}
	return slices.DeleteFunc(packages, func(p pkg.Package) bool {
		return p.Type == syftpkg.RpmPkg && (running[p.Name] || found && bootable.MatchString(p.Name)) && !runs(&p)
	})
}

// withoutOwnModules removes the modules of instar that were built from the same checkout as their program. They have no
// version of their own, which would make every machine unknown.
func withoutOwnModules(packages []pkg.Package) []pkg.Package {
	return slices.DeleteFunc(packages, func(p pkg.Package) bool {
		return strings.HasPrefix(p.Name, "github.com/instarhq/instar/") && !strings.HasPrefix(p.Version, "v")
	})
}
