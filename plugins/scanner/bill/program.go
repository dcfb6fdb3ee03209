package bill

import (
	"debug/buildinfo"
	"strings"

	syftpkg "github.com/anchore/syft/syft/pkg"
)

// addStandardLibrary completes the bill of a program in which no package was found. Some builds of Go programs have no
// list of modules, but still name the version of their standard library.
func addStandardLibrary(c *Content, path string) {
	if len(c.Packages) > 0 {
		return
	}
	if info, err := buildinfo.ReadFile(path); err == nil {
		version, _, _ := strings.Cut(info.GoVersion, " ") // without experiments
		c.Packages = append(c.Packages, Package{
			Name: "stdlib", Version: version, Type: string(syftpkg.GoModulePkg), Language: string(syftpkg.Go),
			PURL: "pkg:golang/stdlib@" + strings.TrimPrefix(version, "go"),
		})
	}
}
