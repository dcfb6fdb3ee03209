//go:build nocloud

package bucket

import (
	"context"
	"net/url"
	"time"

	"github.com/instarhq/instar/core"
)

// checkCloudSupport returns an error if this program was built without the clouds' SDKs.
func checkCloudSupport(address *url.URL) error {
	return core.Errorf(core.CodeUnsupported,
		"%s cannot be used: this instard was built for the tour, without S3 and Azure", address.Redacted()).
		WithHint("run the instard of a package, of go install or of make build; or give a directory")
}

func openCloud(_ context.Context, address *url.URL, _ time.Duration) (storage, error) {
	return nil, checkCloudSupport(address)
}
