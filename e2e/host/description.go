package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"
)

// description is what .goreleaser.yml says about a package.
type description struct {
	Maintainer, Bindir string
	Dependencies       []string
	Contents           []content
	Scripts            map[string]string
	Deb                struct{ Scripts map[string]string }
	Overrides          struct {
		Deb struct{ Dependencies []string }
	}
}

type content struct {
	Src, Dst, Type, Packager string
	FileInfo                 struct{ Mode fs.FileMode } `yaml:"file_info"`
}

// controlFiles has Debian's names for the scripts of a description.
var controlFiles = map[string]string{
	"preinstall": "preinst", "postinstall": "postinst", "preremove": "prerm", "postremove": "postrm",
	"templates": "templates",
}

func readDescription(source string) (description, error) {
	data, err := os.ReadFile(filepath.Join(source, ".goreleaser.yml"))
	if err != nil {
		return description{}, err
	}
	var release struct{ NFPMs []description }
	if err := yaml.Unmarshal(data, &release); err != nil {
		return description{}, err
	}
	if len(release.NFPMs) == 0 {
		return description{}, errors.New(".goreleaser.yml describes no package")
	}
	return release.NFPMs[0], nil
}

// write adds all files except the programs to the tree of a package.
func (d description) write(source, tree, version string) error {
	var errs []error
	conffiles := ""
	for _, c := range d.Contents {
		if c.Packager != "" && c.Packager != "deb" {
			continue
		}
		errs = append(errs, c.write(source, tree))
		if strings.HasPrefix(c.Type, "config") {
			conffiles += c.Dst + "\n"
		}
	}
	for _, scripts := range []map[string]string{d.Scripts, d.Deb.Scripts} {
		for name, file := range scripts {
			errs = append(errs, copyFile(filepath.Join(source, file), filepath.Join(tree, "DEBIAN", controlFiles[name]), 0o755))
		}
	}
	control := fmt.Sprintf("Package: instar\nVersion: %s\nArchitecture: amd64\nMaintainer: %s\nDescription: instar\n",
		version, d.Maintainer)
	for _, dependencies := range [][]string{d.Overrides.Deb.Dependencies, d.Dependencies} {
		if len(dependencies) > 0 {
			control += "Depends: " + strings.Join(dependencies, ", ") + "\n"
			break
		}
	}
	return errors.Join(append(errs,
		os.WriteFile(filepath.Join(tree, "DEBIAN", "control"), []byte(control), 0o644),
		os.WriteFile(filepath.Join(tree, "DEBIAN", "conffiles"), []byte(conffiles), 0o644),
		os.Chmod(tree, 0o755), // it becomes the mode of /
	)...)
}

func (c content) write(source, tree string) error {
	files, err := filepath.Glob(filepath.Join(source, c.Src))
	if err != nil || len(files) == 0 || c.Type != "" && !strings.HasPrefix(c.Type, "config") {
		return errors.Join(fmt.Errorf("cannot package %s: no such file, or the unknown type %q", c.Src, c.Type), err)
	}
	var errs []error
	for _, file := range files {
		to := filepath.Join(tree, c.Dst)
		if strings.HasSuffix(c.Dst, "/") {
			to = filepath.Join(to, filepath.Base(file))
		}
		errs = append(errs, copyFile(file, to, c.FileInfo.Mode))
	}
	return errors.Join(errs...)
}

// copyFile copies a file. With the mode 0, it keeps its own.
func copyFile(from, to string, mode fs.FileMode) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if mode == 0 {
		mode = info.Mode()
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, data, mode))
}
