package docker

import (
	"context"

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
	repository, _, err := t.repository(ctx, s.ref, registry.Options{})
	if err != nil {
		return nil, err
	}
	return repository.Versions(ctx)
}
