package sdktest

import "github.com/instarhq/instar/sdk"

var computeVersions = []computeCheck{
	{
		"versions/missing-source",
		"ListVersions of a source that does not exist returns an error and not an empty list", func(c *computeRun) {
			c.needsCapability(sdk.CapVersions)
			c.needs(c.Gone.Source != "", "Gone")
			lister, ok := c.Driver.(sdk.VersionLister)
			if !ok {
				c.Fatalf("the driver declares capability %q but does not implement sdk.VersionLister", sdk.CapVersions)
			}
			versions, err := lister.ListVersions(c.Context(), c.Gone.Source)
			switch sdk.CodeOf(err) {
			case sdk.CodeNotFound, sdk.CodeUnavailable, sdk.CodeInvalidConfig:
			default:
				c.Errorf("ListVersions of %q: %v, %v", c.Gone.Source, versions, err)
			}
		},
	},
}
