package terraform

import (
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// hasParent reports whether a source has .. as a part of its path, which could lead out of what is allowed.
func hasParent(source string) bool {
	for _, part := range strings.FieldsFunc(source, func(r rune) bool { return strings.ContainsRune(`/\?#&`, r) }) {
		if part == ".." || strings.EqualFold(part, "%2e%2e") {
			return true
		}
	}
	return false
}

// isBelow reports whether a source is one of the target's modules, or below it.
func isBelow(source, allowed string) bool {
	rest, ok := strings.CutPrefix(source, strings.TrimRight(allowed, "/"))
	return ok && (rest == "" || strings.ContainsRune("/?", rune(rest[0])))
}

// allow checks a source that is not a path of this node.
func (c *targetConfig) allow(source string) error {
	if !hasParent(source) {
		for _, m := range c.Modules {
			if isBelow(source, m) {
				return nil
			}
		}
	}
	return c.notAllowed(source)
}

// allowPath checks a path without links.
func (c *targetConfig) allowPath(path, given string, rule sdk.SourceRule) error {
	for _, private := range rule.Private {
		if private, err := filepath.EvalSymlinks(private); err == nil && nodefile.Contains(private, path) {
			return c.notAllowed(given)
		}
	}
	for _, m := range c.Modules {
		if m, err := filepath.EvalSymlinks(m); err == nil && filepath.IsAbs(m) && nodefile.Contains(m, path) {
			return nil
		}
	}
	return c.notAllowed(given)
}

func (c *targetConfig) notAllowed(source string) error {
	return sdk.InvalidConfig("artifact.source",
		"%s is not among the modules that the target's configuration allows: %s; %s",
		source, strings.Join(c.Modules, ", "), setting.Allow("modules", source))
}
