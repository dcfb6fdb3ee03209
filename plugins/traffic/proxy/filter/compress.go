package filter

import (
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/compressible"
	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/sdk"
)

// minCompressed is the size of the smallest body that is worth compressing.
const minCompressed = 256

func compress(*sdk.Filters) step {
	return func(p *Passage) *Answer {
		isAccepted := acceptsGzip(valueOf(p.Request.Fields, "accept-encoding"))
		p.encode = func(res *http1.Response) bool {
			if !isCompressible(res) {
				return false
			}
			res.Fields = append(res.Fields, field("Vary", "Accept-Encoding"))
			if isAccepted {
				markCompressed(res)
			}
			return isAccepted
		}
		return nil
	}
}

func acceptsGzip(header string) bool {
	for coding := range strings.SplitSeq(strings.ToLower(strings.ReplaceAll(header, " ", "")), ",") {
		name, weight, hasWeight := strings.Cut(coding, ";q=")
		if name == "gzip" {
			q, _ := strconv.ParseFloat(weight, 64)
			return !hasWeight || q > 0
		}
	}
	return false
}

func isCompressible(res *http1.Response) bool {
	mediaType := strings.ToLower(valueOf(res.Fields, "content-type"))
	return res.Status >= 200 && res.Status <= 203 && (res.Length < 0 || res.Length >= minCompressed) &&
		slices.ContainsFunc(compressible.Types, func(t string) bool { return strings.HasPrefix(mediaType, t) }) &&
		valueOf(res.Fields, "content-encoding") == "" &&
		!strings.Contains(strings.ToLower(valueOf(res.Fields, "cache-control")), "no-transform")
}

// markCompressed changes what a head says about the bytes of the body (RFC 9110 section 8.8.1).
func markCompressed(res *http1.Response) {
	tag := valueOf(res.Fields, "etag")
	if strings.HasPrefix(tag, `"`) {
		tag = "W/" + tag
	}
	headers := map[string]string{"Content-Encoding": "gzip", "ETag": tag, "Accept-Ranges": ""}
	res.Length, res.Fields = -1, newReplacement(headers, http1.KindOther).apply(res.Fields)
}
