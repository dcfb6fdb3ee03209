package project

import (
	"os"
	"path/filepath"
	"regexp"

	"github.com/instarhq/instar/sdk/kit/durable"
)

const ignored = `# instar does not deploy these files. The patterns are those of a .dockerignore.
**/.git
**/__pycache__

# These often have passwords. Use env and secrets in the declaration instead.
**/.env
**/.env.*
`

var specialInPatterns = regexp.MustCompile(`[*?\[\]\\]|^[!#]`)

// WriteIgnore gives a folder that is deployed an .instarignore, and one that is built a .dockerignore, unless it has
// one. It returns no path for other programs.
func WriteIgnore(p Program, o Options) (path string, isNew bool, err error) {
	if info, err := os.Stat(p.Path); err != nil || !info.IsDir() {
		return "", false, err
	}
	path = filepath.Join(p.Path, ".instarignore")
	if p.Driver == "docker" {
		path = filepath.Join(p.Path, ".dockerignore")
	}
	if _, err := os.Lstat(path); err == nil {
		return path, false, nil
	}
	text := ignored
	if file, err := relative(o.File, p.Path); err == nil && filepath.IsLocal(file) {
		text += "\n# Otherwise each change of the declaration would replace all instances.\n" +
			specialInPatterns.ReplaceAllString(filepath.ToSlash(filepath.Clean(file)), `\$0`) + "\n"
	}
	return path, true, durable.WriteFile(path, []byte(text), 0o644)
}
