package docker

import (
	"context"
	"errors"
	"net/http"

	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.VersionLister = (*target)(nil)

// maxTags is the largest number of tags that are read. Some repositories have one for each commit.
const maxTags = 100_000

// ListVersions implements sdk.VersionLister. The versions are the tags of the image's repository.
func (t *target) ListVersions(ctx context.Context, source string) ([]string, error) {
	s, err := parse(source)
	if err != nil {
		return nil, err
	}
	if s.ref == nil {
		return nil, sdk.InvalidConfig("artifact.source", "%s is an image id or an archive, which has no versions", source)
	}
	repository, _, err := t.repository(ctx, s.ref, retry.DefaultPolicy)
	if err != nil {
		return nil, err
	}
	var tags []string
	err = repository.Tags(ctx, "", func(page []string) error {
		tags = append(tags, page...)
		if len(tags) > maxTags {
			return sdk.InvalidConfig("artifact.source", "the repository of %s has more than %d tags", source, maxTags)
		}
		return nil
	})
	answer, answered := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case err == nil, sdk.CodeOf(err) == sdk.CodeInvalidConfig:
		return tags, err
	case answered && answer.StatusCode == http.StatusNotFound:
		return nil, sdk.NotFound("the registry has no repository for %s", source)
	case answered && (answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden):
		return nil, sdk.InvalidConfig("artifact.source", "the registry denies access to the tags of %s: %w", source, err)
	}
	return nil, sdk.Unavailable(retryAfter, "read the tags of %s: %w", source, err)
}
