// Package derive adds one layer to an image, in which the image's own package manager has upgraded some packages.
package derive

import (
	"context"
	_ "embed" // the script
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/client"
)

//go:embed upgrade.sh
var upgradeScript string

// Package is a package to upgrade.
type Package struct {
	Name string `json:"name"`
	Type string `json:"type"` // "deb", "apk" or "rpm"; others are ignored
}

// Builder makes images in one engine, one at a time.
type Builder struct {
	API       *client.Client
	Container string            // the name of its container; one that a crash has left is removed
	Network   string            // empty: the engine's default
	Env       map[string]string // for the package manager; the image does not get it
	Log       io.Writer         // gets the output of the container
}

var (
	packageName  = regexp.MustCompile(`^\w[\w.+-]*$`)
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// Upgrade returns the id of a new image without a tag.
func (b *Builder) Upgrade(ctx context.Context, parent string, packages []Package) (string, error) {
	var lists strings.Builder
	for _, kind := range []string{"deb", "apk", "rpm"} {
		var names []string
		for _, p := range packages {
			if p.Type != kind {
				continue
			}
			if !packageName.MatchString(p.Name) {
				return "", fmt.Errorf("%q is not a valid name of a package", p.Name)
			}
			names = append(names, p.Name)
		}
		lists.WriteString(assign(kind, names...))
	}
	return b.Run(ctx, parent, lists.String()+upgradeScript)
}

// input returns what the shell reads. A commit would keep variables and arguments of the container, so all is in here.
func (b *Builder) input(script string, volumes []string) (string, error) {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(b.Env)) {
		if !variableName.MatchString(name) {
			return "", fmt.Errorf("%q is not a valid name of a variable", name)
		}
		text.WriteString("export " + assign(name, b.Env[name]))
	}

	// The shell reads the whole group before it runs a part of it.
	return "{\n" + text.String() + assign("volumes", volumes...) + script + "\nexit\n} </dev/null 2>&1\n", nil
}

// assign returns the line of a shell that sets a variable.
func assign(name string, lines ...string) string {
	return name + "='" + strings.ReplaceAll(strings.Join(lines, "\n"), "'", `'\''`) + "'\n"
}
