package spec

import (
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// The text of a module or a dynamic block is parsed once for each use, each time under an alias: the name of its file,
// a number, and its origin in words. Every position in that syntax tree has the alias as its file name. So an
// expression finds its scope wherever it is evaluated, and a diagnostic knows which call has caused it.

// aliasSeparator cannot be part of the name of a file.
const aliasSeparator = "\x00"

// newAlias returns a name for a file under which its expressions are evaluated in this scope.
func (s *scope) newAlias(file, origin string) string {
	alias := strings.Join([]string{file, strconv.Itoa(len(s.byAlias)), origin}, aliasSeparator)
	s.byAlias[alias] = s
	return alias
}

// splitAlias returns the file and the origin of an alias. The plain name of a file has no origin.
func splitAlias(name string) (file, origin string) {
	file, rest, _ := strings.Cut(name, aliasSeparator)
	_, origin, _ = strings.Cut(rest, aliasSeparator)
	return file, origin
}

// of returns the scope in which an expression was written.
func (s *scope) of(expr hcl.Expression) *scope {
	if own, isAlias := s.byAlias[expr.Range().Filename]; isAlias {
		return own
	}
	return s
}

// position names a line for a message, with the call that it belongs to.
func position(rng hcl.Range) string {
	file, origin := splitAlias(rng.Filename)
	line := file + ":" + strconv.Itoa(rng.Start.Line)
	if origin == "" {
		return line
	}
	return line + ", in " + origin
}

// explainOrigins replaces the aliases in diagnostics by their files, and adds the origins to their texts.
func explainOrigins(diags hcl.Diagnostics) {
	for _, d := range diags {
		if d.Subject == nil {
			continue
		}

		file, origin := splitAlias(d.Subject.Filename)
		if origin == "" {
			continue
		}

		d.Subject, d.Context = &hcl.Range{Filename: file, Start: d.Subject.Start, End: d.Subject.End}, nil
		d.Detail = strings.TrimSpace(d.Detail + " This line is in " + origin + ".")
	}
}
