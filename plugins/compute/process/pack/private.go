package pack

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"

	"github.com/instarhq/instar/sdk/kit/english"
)

// privateNames match files and directories that usually have credentials or the history of the source.
var privateNames = []string{
	".git", ".hg", ".svn", ".env", ".env.*", "*.env", ".envrc", ".ssh", ".aws", ".kube", ".gnupg", ".netrc", ".npmrc",
	".pypirc", ".pgpass", ".git-credentials", "id_rsa", "id_ecdsa", "id_ed25519", "*.key", "*key.pem", "*.tfstate",
}

// templateEndings are those of files that show how to write a private one.
var templateEndings = []string{".example", ".sample", ".template", ".dist"}

// packageFolders have third-party software, whose files are public.
var packageFolders = []string{"node_modules", "site-packages", "vendor"}

func looksPrivate(name string) bool {
	return !slices.Contains(templateEndings, filepath.Ext(name)) &&
		slices.ContainsFunc(privateNames, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, name) // the patterns are valid
			return matches
		})
}

// PrivatePart returns a path with slashes up to its first part that looks private; empty: none does.
func PrivatePart(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if slices.Contains(packageFolders, part) {
			break
		}
		if looksPrivate(part) {
			return strings.Join(parts[:i+1], "/")
		}
	}
	return ""
}

// isWanted reports whether the ignore file has the line !NAME.
func (i ignored) isWanted(name string) bool {
	return i.patterns != nil && slices.ContainsFunc(i.patterns.Patterns(), func(p *patternmatcher.Pattern) bool {
		return p.Exclusion() && p.String() == name
	})
}

// PrivateWarning returns a sentence that names the entries which Write would pack although they look private. It is
// empty if there are none. root is the open folder.
func (f Folder) PrivateWarning(ctx context.Context, root *os.Root) (string, error) {
	names, err := f.findPrivate(ctx, root)
	if err != nil || len(names) == 0 {
		return "", err
	}
	return fmt.Sprintf("the artifact includes %s, which may be private; nodes and backups keep it. "+
		"To leave out a name, add it as a line to %s; to keep it without this warning, put ! before it",
		strings.Join(english.Shorten(names, 10), ", "), filepath.Join(f.Path, ignoreFile)), nil
}

func (f Folder) findPrivate(ctx context.Context, root *os.Root) (names []string, err error) {
	ignored, err := f.readIgnored(root)
	if err != nil {
		return nil, err
	}

	var search func(dir string) error
	search = func(dir string) error {
		entries, err := readDir(root, dir)
		if err != nil {
			return f.Explain(filepath.Join(f.Path, dir), err)
		}
		for _, entry := range entries {
			name := filepath.Join(dir, entry.Name())
			isIgnored, err := ignored.has(name)
			switch {
			case err != nil, slices.Contains(packageFolders, entry.Name()):
			case !isIgnored && looksPrivate(entry.Name()):
				names = append(names, name)
			case entry.IsDir() && (!isIgnored || ignored.mayKeepBelow(name)):
				err = search(name)
			}
			if err != nil {
				return err
			}
		}
		return context.Cause(ctx)
	}
	err = search(".")

	slices.Sort(names)
	return slices.DeleteFunc(names, ignored.isWanted), err
}

// readDir also reads a directory whose name is not UTF-8, unlike package fs.
func readDir(root *os.Root, name string) ([]fs.DirEntry, error) {
	dir, err := root.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // only read
	return fs.ReadDir(dir.FS(), ".")
}
