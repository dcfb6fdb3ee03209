package pack

import (
	"archive/tar"
	"fmt"
	"path"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
)

// CopyLinked is the advice for a link to a file outside of the tree, such as a package of the same workspace.
const CopyLinked = "list such links in " + ignoreFile + ", or deploy a copy that has the files instead " +
	"(rsync -a --copy-unsafe-links DIR/ COPY/)"

// copyPython is the advice for a link to the interpreter of a Python environment.
const copyPython = "create the environment again with `python3 -m venv --copies`, or leave it out with a line in " +
	ignoreFile

// RemedyFor returns the advice for a link that leads out of the tree.
func RemedyFor(link string) string {
	if strings.HasPrefix(path.Base(link), "python") {
		return copyPython
	}
	return CopyLinked
}

// leadsOut reports whether a link certainly leads out of the tree. The driver also finds those that do so through other
// links.
func leadsOut(link *tar.Header) bool {
	return path.IsAbs(link.Linkname) ||
		strings.HasPrefix(link.Linkname+"/", strings.Repeat("../", strings.Count(link.Name, "/")+1))
}

// refuseLinks names the links of a directory that lead out of it, so that the user can handle all of them at once.
func refuseLinks(links []*tar.Header) error {
	var list []string
	for _, link := range links {
		list = append(list, fmt.Sprintf("%q links to %q", link.Name, link.Linkname))
	}
	list = english.Shorten(list, 10)
	return refuse("links must be relative and stay in the tree, but %s; %s",
		strings.Join(list, ", "), RemedyFor(links[0].Name))
}
