package sdktest

import (
	"bytes"

	"github.com/instarhq/instar/sdk"
)

var computeContent = []computeCheck{
	{"content/read", "ReadContent writes the content of a fetched artifact", func(c *computeRun) {
		reader, pinned := c.reader(), c.pin()
		if err := c.Driver.Fetch(c.Context(), pinned, nil); err != nil {
			c.Fatalf("Fetch: %v", err)
		}
		var out bytes.Buffer
		if err := reader.ReadContent(c.Context(), pinned.Digest, &out); err != nil {
			c.Fatalf("ReadContent: %v", err)
		}
		if out.Len() == 0 {
			c.Errorf("ReadContent has written nothing")
		}
	}},
	{
		"content/missing", "ReadContent of a missing artifact returns NotFound, before anything is written",
		func(c *computeRun) {
			var out bytes.Buffer
			err := c.reader().ReadContent(c.Context(), digest("never resolved"), &out)
			wantCode(c, err, sdk.CodeNotFound, "ReadContent")
			if out.Len() > 0 {
				c.Errorf("%d bytes were written", out.Len())
			}
		},
	},
}

// reader returns the driver as a ContentReader, if it declares the capability.
func (c *computeRun) reader() sdk.ContentReader {
	c.Helper()
	c.needsCapability(sdk.CapContents)
	reader, ok := c.Driver.(sdk.ContentReader)
	if !ok {
		c.Fatalf("the driver declares capability %q but does not implement sdk.ContentReader", sdk.CapContents)
	}
	return reader
}
