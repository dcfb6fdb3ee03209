package bill

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/anchore/syft/syft/artifact"
	"github.com/anchore/syft/syft/file"
	syftpkg "github.com/anchore/syft/syft/pkg"
	"github.com/anchore/syft/syft/sbom"
	"github.com/mholt/archives"
)

// gap is the reason why the packages in a file are unknown.
type gap string

const (
	gapDisk       gap = "the scanner does not open disks"
	gapArchive    gap = "the scanner does not open this archive"
	gapProgram    gap = "the program does not list its packages"
	gapUnreadable gap = "it is unreadable or damaged"
	gapDatabase   gap = "the package database is damaged or incomplete"
)

// signatures are bytes by which files are recognised, whatever their names are.
var signatures = []struct {
	offset int
	text   string
	gap    gap
}{
	{0, "\x7fELF", gapProgram},
	{0, "MZ\x90\x00", gapProgram},
	{0, "PK\x03\x04", gapArchive},
	{0, "7z\xbc\xaf\x27\x1c", gapArchive},
	{0, "Rar!\x1a\x07", gapArchive},
	{0, "07070100", gapArchive}, // cpio
	{0, "!<arch>\ndebian", gapArchive},
	{0, "\xed\xab\xee\xdb", gapArchive}, // RPM
	{257, "ustar\x00", gapArchive},
	{257, "ustar  \x00", gapArchive},
	{0, "QFI\xfb", gapDisk},
	{0, "KDMV", gapDisk},
	{0, "vhdxfile", gapDisk},
	{0, "conectix", gapDisk},
	{0, "hsqs", gapDisk},
	{0, "XFSB", gapDisk},
	{0, "LUKS\xba\xbe", gapDisk},
	{64, "\x7f\x10\xda\xbe", gapDisk},  // VDI
	{508, "\x00\x00\x55\xaa", gapDisk}, // a boot sector
	{512, "EFI PART", gapDisk},
	{1024, "\xe2\xe1\xf5\xe0", gapDisk}, // EROFS
	{1080, "\x53\xef\x01\x00", gapDisk}, // ext2 to ext4
	{32769, "CD001", gapDisk},
	{65600, "_BHRfS_M", gapDisk},
}

// headSize covers all signatures.
const headSize = 65608

// compressions are the formats that are unpacked to see what they have, by their first bytes.
var compressions = map[string]archives.Decompressor{
	"\x1f\x8b\x08": archives.Gz{}, "BZh": archives.Bz2{}, "\xfd7zXZ\x00": archives.Xz{},
	"\x28\xb5\x2f\xfd": archives.Zstd{}, "\x04\x22\x4d\x18": archives.Lz4{}, "LZIP": archives.Lzip{},
}

var (
	// harmless matches documents, and what a system derives from its installed packages.
	harmless = regexp.MustCompile(`\.(docx|xlsx|pptx|od[tspg]|epub)$|` +
		`^/boot/(initr|grub)|^/var/(backups|log|cache/(apt|apk|dnf|libdnf5|yum|zypp|pacman))/`)
	// The names count, too, because a damaged or encrypted file has no signature.
	diskName    = regexp.MustCompile(`\.(qcow2|vmdk|vhdx|vdi|iso|squashfs)$`)
	archiveName = regexp.MustCompile(`\.(tar(\.(gz|bz2|xz|zst|lz4|lzma|br|Z|gpg|age|enc))?|tgz|zip|7z|cpio|` +
		`whl|pyz|pex|phar|asar|AppImage)$|^/initramfs$`)
	// textDatabase matches the databases in which syft takes a cut-off entry for the last one.
	textDatabase = regexp.MustCompile(`/lib/(dpkg/status|apk/db/installed)$`)
)

// unopened is a cataloger that finds no packages, but the files that may have some which syft passes over in silence.
// They make an artifact unknown instead of clean (I16).
type unopened map[file.Coordinates]gap

// Name implements syft's Cataloger.
func (unopened) Name() string { return "unopened-files" }

// Catalog implements syft's Cataloger.
func (u unopened) Catalog(
	ctx context.Context, files file.Resolver,
) ([]syftpkg.Package, []artifact.Relationship, error) {
	buffer := make([]byte, headSize+bytes.MinRead)
	for at := range files.AllLocations(ctx) {
		name := path.Join("/", at.RealPath)
		info, err := files.FileMetadataByLocation(at)
		if harmless.MatchString(name) || err == nil && (!info.Mode().IsRegular() || info.Size() == 0) {
			continue
		}

		content, err := files.FileContentsByLocation(at)
		if err != nil {
			u[at.Coordinates] = gapUnreadable
			continue
		}
		if why := gapOfFile(name, content, buffer); why != "" {
			u[at.Coordinates] = why
		}
		_ = content.Close() // only read
	}
	return nil, nil, ctx.Err()
}

func gapOfFile(name string, content io.Reader, buffer []byte) gap {
	switch {
	case diskName.MatchString(name):
		return gapDisk
	case archiveName.MatchString(name):
		return gapArchive
	case textDatabase.MatchString(name):
		data, err := io.ReadAll(content)
		if err != nil || !bytes.HasSuffix(data, []byte("\n")) || bytes.Contains(data, []byte{0}) {
			return gapDatabase
		}
		return ""
	}
	return gapOfContent(content, buffer, false)
}

// gapOfContent looks at the beginning of a file. Compressed text, such as app.js.gz, has no gap.
func gapOfContent(content io.Reader, buffer []byte, isUnpacked bool) gap {
	read := bytes.NewBuffer(buffer[:0])
	if _, err := read.ReadFrom(io.LimitReader(content, headSize)); err != nil {
		return gapUnreadable
	}
	head := read.Bytes()

	for magic, format := range compressions {
		if !bytes.HasPrefix(head, []byte(magic)) {
			continue
		}
		if isUnpacked {
			return gapArchive
		}
		return gapOfCompressed(format, io.MultiReader(bytes.NewReader(bytes.Clone(head)), content), buffer)
	}

	for _, s := range signatures {
		if len(head) > s.offset && bytes.HasPrefix(head[s.offset:], []byte(s.text)) {
			return s.gap
		}
	}
	return ""
}

func gapOfCompressed(format archives.Decompressor, content io.Reader, buffer []byte) gap {
	plain, err := format.OpenReader(content)
	if err != nil {
		return gapUnreadable
	}
	defer func() { _ = plain.Close() }() // only read

	why := gapOfContent(plain, buffer, true)
	if why == gapProgram {
		return gapArchive // syft has not seen the program
	}
	return why
}

// addClosedDirectories adds the directories that cannot be listed, which syft leaves out.
func (u unopened) addClosedDirectories(root string) error {
	return filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			u[file.NewCoordinates(strings.TrimPrefix(name, root), "")] = gapUnreadable
		}
		return nil
	})
}

// addTo adds the files for which no package accounts to the unknowns of an inventory.
func (u unopened) addTo(inventory *sbom.SBOM) {
	found := &inventory.Artifacts
	if lacksDatabase(found) {
		u[file.NewCoordinates("/etc/os-release", "")] = "the package database of this system is missing or unreadable"
	}

	accounted := accountedFiles(inventory)
	if found.Unknowns == nil {
		found.Unknowns = map[file.Coordinates][]string{}
	}
	for at, why := range u {
		switch {
		case why == gapProgram && found.Packages.PackageCount() > 0: // the artifact's own program, beside its packages
		case why != gapDatabase && accounted[at]:
		default:
			found.Unknowns[at] = append(found.Unknowns[at], string(why))
		}
	}
}

// accountedFiles returns the files that a package has installed, or that are a package. In a plain zip file, syft looks
// only for Java.
func accountedFiles(inventory *sbom.SBOM) map[file.Coordinates]bool {
	accounted := map[file.Coordinates]bool{}
	for p := range inventory.Artifacts.Packages.Enumerate() {
		for _, at := range p.Locations.ToSlice() {
			accounted[at.Coordinates] = path.Ext(at.RealPath) != ".zip"
		}
	}

	for _, r := range inventory.Relationships {
		_, isPackage := r.From.(syftpkg.Package)
		if at, isFile := r.To.(file.Coordinates); isPackage && isFile && r.Type == artifact.ContainsRelationship {
			accounted[at] = true
		}
	}
	return accounted
}

// systemTypes are the types of the packages of distributions.
var systemTypes = []syftpkg.Type{
	syftpkg.DebPkg, syftpkg.RpmPkg, syftpkg.ApkPkg, syftpkg.AlpmPkg, syftpkg.PortagePkg, syftpkg.NixPkg,
}

// lacksDatabase reports whether an artifact has a distribution, but none of its packages. syft takes the program
// busybox for a distribution.
func lacksDatabase(found *sbom.Artifacts) bool {
	d := found.LinuxDistribution
	return d != nil && d.ID != "busybox" && len(found.Packages.Sorted(systemTypes...)) == 0
}
