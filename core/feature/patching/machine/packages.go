package machine

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/sdk/scan"
)

// releaseFiles describe the distribution.
var releaseFiles = []string{"etc/os-release", "usr/lib/os-release"}

// databases are the files in which package managers list the installed packages.
var databases = []string{
	"var/lib/dpkg/status", "var/lib/dpkg/status.d/*",
	"var/lib/rpm/rpmdb.sqlite", "var/lib/rpm/Packages", "var/lib/rpm/Packages.db",
	"usr/lib/sysimage/rpm/rpmdb.sqlite", "usr/lib/sysimage/rpm/Packages", "usr/lib/sysimage/rpm/Packages.db",
	"usr/share/rpm/rpmdb.sqlite",
	"lib/apk/db/installed", "usr/lib/apk/db/installed",
	"var/lib/pacman/local/*/desc",
}

// databaseFiles returns the existing files of databases. A file with several links is returned once.
func databaseFiles(root string) []string {
	var names []string
	var seen []fs.FileInfo
	for _, pattern := range databases {
		found, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, file := range found {
			info, err := os.Stat(file)
			if err != nil || !info.Mode().IsRegular() ||
				slices.ContainsFunc(seen, func(s fs.FileInfo) bool { return os.SameFile(s, info) }) {
				continue
			}
			name, err := filepath.Rel(root, file)
			if err == nil {
				seen, names = append(seen, info), append(names, name)
			}
		}
	}
	return names
}

// digestOf returns a digest of the package databases, the running kernel and the programs; empty: no known package
// manager.
func digestOf(root string, programs ...program) (core.Digest, error) {
	return copyPackages(root, "", programs...)
}

// databaseSignature returns a text that changes with the package databases and the programs. It needs less time than
// digestOf.
func databaseSignature(root string, programs ...program) string {
	sum := sha256.New()
	for _, p := range programs {
		_, _ = fmt.Fprintln(sum, p.name, p.build) // it cannot fail
	}
	for _, name := range databaseFiles(root) {
		if info, err := os.Stat(filepath.Join(root, name)); err == nil {
			_, _ = fmt.Fprintln(sum, name, info.Size(), info.ModTime().UnixNano()) // it cannot fail
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// copyPackages copies the files that a scanner needs into a directory, with the same paths, and returns their digest.
// If into is empty, it copies nothing.
func copyPackages(root, into string, programs ...program) (core.Digest, error) {
	names := databaseFiles(root)
	if len(names) == 0 {
		return "", nil
	}
	sum := sha256.New()
	for _, name := range releaseFiles {
		if err := copyFile(filepath.Join(root, name), into, name, sum); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	for _, name := range names {
		if err := copyFile(filepath.Join(root, name), into, name, sum); err != nil {
			return "", err
		}
	}
	for _, p := range programs {
		if err := p.copy(into, sum); err != nil {
			return "", err
		}
	}
	kernel := strings.TrimSpace(runningKernel(root) + " " + kernelBuild(root))
	_, _ = fmt.Fprintln(sum, scan.KernelFile, kernel) // it cannot fail
	if into != "" {
		if err := os.WriteFile(filepath.Join(into, scan.KernelFile), []byte(kernel+"\n"), 0o600); err != nil {
			return "", err
		}
	}
	return core.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil))), nil
}

func copyFile(from, into, name string, sum io.Writer) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // only read
	_, _ = fmt.Fprintln(sum, name)        // it cannot fail
	if into == "" {
		_, err = io.Copy(sum, source)
		return err
	}
	to := filepath.Join(into, name)
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if err := volumedir.CheckRoom(into, volumedir.Usage{Bytes: info.Size()}); err != nil {
		return fmt.Errorf("the scan of %s finds %w", from, err)
	}

	copied, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.MultiWriter(copied, sum), source)
	return errors.Join(err, copied.Close())
}
