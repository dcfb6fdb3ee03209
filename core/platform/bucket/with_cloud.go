//go:build !nocloud

package bucket

import (
	"context"
	"net/url"
	"time"

	"github.com/instarhq/instar/core/platform/bucket/cloud"
)

// checkCloudSupport returns an error if this program was built without the clouds' SDKs.
func checkCloudSupport(*url.URL) error { return nil }

func openCloud(ctx context.Context, address *url.URL, patience time.Duration) (storage, error) {
	return cloud.Open(ctx, address, patience)
}
