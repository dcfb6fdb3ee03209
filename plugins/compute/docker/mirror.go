package docker

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/distribution/reference"
)

// withMirrors returns the names under which the engine looks for an image, in its order: those at its registry-mirrors,
// which are only for Docker Hub, and then ref. A mirror gets its own credentials, never those of Docker Hub.
func (t *target) withMirrors(ctx context.Context, ref reference.Named) (names []reference.Named) {
	info, err := t.currentEngineInfo(ctx)
	if err != nil || reference.Domain(ref) != dockerHub { // the use of ref reports the error
		return []reference.Named{ref}
	}

	for _, mirror := range info.registries.insecure.Mirrors {
		at, err := url.Parse(mirror)
		if err != nil {
			continue
		}
		if name, err := reference.WithName(path.Join(at.Host, reference.Path(ref))); err == nil {
			names = append(names, mirrored{Named: name, at: at})
		}
	}
	return append(names, ref)
}

// mirrored is the name of an image at a mirror.
type mirrored struct {
	reference.Named
	at *url.URL
}

// mirrorTransport sends the requests for a mirror's API to its URL, which may have a path.
type mirrorTransport struct {
	at   *url.URL
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (m mirrorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == m.at.Host && strings.HasPrefix(r.URL.Path, "/v2/") {
		r = r.Clone(r.Context())
		r.URL.Path = strings.TrimSuffix(m.at.Path, "/") + r.URL.Path
	}
	return m.next.RoundTrip(r)
}

// fromAny returns the first result that one of the names gives. An error has the code of the registry's own.
func fromAny[T any](names []reference.Named, read func(reference.Named) (T, error)) (none T, failure error) {
	var mirrors []string
	for _, name := range names {
		result, err := read(name)
		if err == nil {
			return result, nil
		}

		if _, isMirror := name.(mirrored); isMirror {
			mirrors = append(mirrors, err.Error())
		} else {
			failure = err
		}
	}

	if mirrors != nil {
		failure = fmt.Errorf("%w; from the mirrors: %s", failure, strings.Join(mirrors, "; "))
	}
	return none, failure
}
