package bill

import (
	"debug/buildinfo"
	"debug/elf"
	"io"
	"os"
	"path/filepath"
	"strings"

	syftpkg "github.com/anchore/syft/syft/pkg"
)

// noteOpaqueProgram marks a compiled program in which no package was found, so that it counts as unknown and not as
// clean. Some builds of Go programs have no list of modules, but still name the version of their standard library.
func noteOpaqueProgram(c *Content, path string) {
	if len(c.Packages) > 0 || !isELF(path) {
		return
	}
	c.Unread = append(c.Unread, filepath.Base(path)+": the program does not list its packages")
	if info, err := buildinfo.ReadFile(path); err == nil {
		version, _, _ := strings.Cut(info.GoVersion, " ") // without experiments
		c.Packages = append(c.Packages, Package{
			Name: "stdlib", Version: version, Type: string(syftpkg.GoModulePkg), Language: string(syftpkg.Go),
			PURL: "pkg:golang/stdlib@" + strings.TrimPrefix(version, "go"),
		})
	}
}

func isELF(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // only read
	magic := make([]byte, len(elf.ELFMAG))
	_, err = io.ReadFull(file, magic)
	return err == nil && string(magic) == elf.ELFMAG
}
