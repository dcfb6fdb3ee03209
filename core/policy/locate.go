package policy

import (
	"net/url"
	"path"
	"strings"

	"github.com/distribution/reference"
)

// location is where an artifact comes from.
type location struct {
	scheme string // of a URL
	host   string // of the registry or server, with the port if there is one; empty for a path and an image's id
	path   string // at the host, without tag and digest
	tag    string // of an image; latest if it has neither tag nor digest
	// pinned is set if the source contains the digest of the content.
	pinned bool
}

// locate parses the source of an artifact as drivers do: a path, a URL, or an image reference. An image without a host
// is from docker.io.
func locate(source string) location {
	switch {
	case source == "" || strings.HasPrefix(source, "/") || strings.HasPrefix(source, "."):
		return location{path: path.Clean(source)}
	case strings.HasPrefix(source, "sha256:"):
		return location{pinned: true}
	case strings.Contains(source, "://"):
		u, err := url.Parse(source)
		if err != nil {
			return location{}
		}
		return location{scheme: u.Scheme, host: withoutPort(u), path: strings.TrimPrefix(path.Clean("/"+u.Path), "/")}
	}
	named, err := reference.ParseNormalizedNamed(source)
	if err != nil {
		return location{}
	}
	l := location{host: strings.ToLower(reference.Domain(named)), path: reference.Path(named)}
	_, l.pinned = named.(reference.Digested)
	if !l.pinned {
		named = reference.TagNameOnly(named)
	}
	if t, is := named.(reference.Tagged); is {
		l.tag = t.Tag()
	}
	return l
}

// withoutPort returns the host of a URL without the default port of its scheme.
func withoutPort(u *url.URL) string {
	host := strings.ToLower(u.Host)
	switch u.Scheme {
	case "https":
		return strings.TrimSuffix(host, ":443")
	case "http":
		return strings.TrimSuffix(host, ":80")
	}
	return host
}
