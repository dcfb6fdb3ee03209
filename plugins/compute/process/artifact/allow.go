package artifact

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk/kit/setting"
)

// CheckBase validates an element of Limits.Sources.
func CheckBase(base string) error {
	if filepath.IsAbs(base) {
		return nil
	}
	u, err := url.Parse(base)
	if err != nil {
		return err
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("%q is not a valid source (examples: /srv/releases, https://releases.example/web)", base)
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return errors.New("the URL must not contain ? or #")
	}
	return nil
}

// allowsPath reports whether a path without links is below one of Sources. It returns true if there are no Sources.
func (l Limits) allowsPath(place string) bool {
	for _, base := range l.Sources {
		base, err := filepath.EvalSymlinks(base)
		if err != nil || !filepath.IsAbs(base) {
			continue
		}
		if inside, err := filepath.Rel(base, place); err == nil && filepath.IsLocal(inside) {
			return true
		}
	}
	return len(l.Sources) == 0
}

// mayContain reports whether the name of a missing file is below one of Sources.
func (l Limits) mayContain(given string) bool {
	for _, base := range l.Sources {
		for _, dir := range []string{base, resolvedOr(base)} {
			if inside, err := filepath.Rel(dir, given); filepath.IsAbs(dir) && err == nil && filepath.IsLocal(inside) {
				return true
			}
		}
	}
	return len(l.Sources) == 0
}

func resolvedOr(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

func (l Limits) allowURL(u *url.URL) error {
	if len(l.Sources) == 0 {
		return nil
	}
	for _, text := range l.Sources {
		base, err := url.Parse(text)
		if err != nil || base.Host == "" || base.Scheme != u.Scheme || !strings.EqualFold(base.Host, u.Host) {
			continue
		}
		// The server may resolve . and .. in the path, also if they are encoded.
		below := strings.TrimSuffix(base.Path, "/") + "/"
		if strings.HasPrefix(u.Path, below) && path.Clean(u.Path) == u.Path && !strings.Contains(u.Path, `\`) {
			return nil
		}
	}
	return l.notAllowed(u.Redacted(), u.Scheme+"://"+u.Host+path.Dir(u.EscapedPath()))
}

func (l Limits) notAllowed(source, parent string) error {
	return refuse("%s is not below any of the target's artifact_sources (%s); %s", source, strings.Join(l.Sources, ", "),
		setting.Allow("artifact_sources", parent))
}
