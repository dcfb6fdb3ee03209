package docker

import (
	"context"
	"slices"

	"github.com/distribution/reference"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
)

var _ sdk.VersionLister = (*target)(nil)

// ListVersions implements sdk.VersionLister. The versions are the tags of the image's repository.
func (t *target) ListVersions(ctx context.Context, source string) ([]string, error) {
	s, err := parse(source)
	if err != nil {
		return nil, err
	}
	if s.ref == nil {
		return nil, sdk.InvalidConfig("artifact.source", "%s is an image id or an archive, which has no versions", source)
	}

	// The registry comes first, because a mirror may list only the tags that it has cached.
	names := t.withMirrors(ctx, s.ref)
	slices.Reverse(names)
	return fromAny(names, func(name reference.Named) ([]string, error) {
		repository, _, err := t.repository(ctx, name, registry.Options{})
		if err != nil {
			return nil, err
		}
		return repository.Versions(ctx)
	})
}
