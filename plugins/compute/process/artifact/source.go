package artifact

import (
	"context"
	"errors"
	"io"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// source is a source of an artifact's bytes.
type source interface {
	// stream writes all bytes to w and calls progress now and then.
	stream(ctx context.Context, w io.Writer, progress Progress) error
	// isLocal reports whether reading it twice is cheap.
	isLocal() bool
}

// Progress receives the number of read bytes and the total, which is 0 if unknown.
type Progress func(done, total int64)

// find detects the kind of a source: an http or https URL, a directory, or a file.
func find(text, checksum string, limits Limits, rule sdk.SourceRule) (source, error) {
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		switch scheme {
		case "file":
			text = rest
		case "http", "https":
			return findURL(text, checksum, limits)
		default:
			return nil, refuse("scheme %q is not supported: use a path, http:// or https://", scheme)
		}
	}
	if !filepath.IsAbs(text) {
		return nil, refuse("%q is not a valid path: write %q for a file beside the declaration, or an absolute path",
			text, "./"+text)
	}
	return findLocal(local{path: text, limits: limits, rule: rule})
}

func findURL(text, checksum string, limits Limits) (source, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, refuse("%w", err)
	}
	if u.Host == "" {
		return nil, refuse("%q has no host", u.Redacted())
	}
	if err := limits.allowURL(u); err != nil {
		return nil, err
	}
	if u.Scheme == "http" && checksum == "" {
		return nil, sdk.InvalidConfig("artifact.checksum",
			"required for http:// sources, because http does not protect them: set sha256:…, or use https://")
	}
	return download{url: u, limits: limits}, nil
}

// copyLimited copies r to w. It fails if r is larger than the limit, or ctx ends.
func copyLimited(ctx context.Context, w io.Writer, r io.Reader, total int64, limits Limits, progress Progress) error {
	if total > limits.Bytes {
		return refuse("the artifact has %d bytes; the limit is %d; %s", total, limits.Bytes,
			setting.InTarget("artifact_max_bytes", 2*total))
	}
	var done int64
	buffer := make([]byte, 128<<10)
	for {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n, err := r.Read(buffer)
		if n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				return err
			}
		}
		done += int64(n)
		if done > limits.Bytes {
			return refuse("the artifact is larger than the limit of %d bytes; %s", limits.Bytes,
				setting.InTarget("artifact_max_bytes", max(2*limits.Bytes, 4<<30)))
		}
		if progress != nil {
			progress(done, max(total, 0))
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
