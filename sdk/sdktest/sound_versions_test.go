package sdktest_test

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.VersionLister = (*soundCompute)(nil)

// ListVersions implements sdk.VersionLister.
func (d *soundCompute) ListVersions(_ context.Context, source string) ([]string, error) {
	if source == "missing" && !d.is("has no versions of what does not exist") {
		return nil, sdk.NotFound("there is no %s", source)
	}
	return []string{source}, nil
}
