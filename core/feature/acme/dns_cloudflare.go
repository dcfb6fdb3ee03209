package acme

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"
	"github.com/miekg/dns"

	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/textfile"
)

var cloudflareTokenRE = regexp.MustCompile(`^[\w-]+$`)

// The library has the status and the codes of an answer only in the text of its error.
var (
	cloudflareDuplicateRE = regexp.MustCompile(`\bCode:8105[78]\b`) // an identical record exists
	cloudflareRefusalRE   = regexp.MustCompile(`\bHTTP 40[13]\b|\bCode:(6003|9109|10000)\b`)
)

// changeAtCloudflare adds or removes one TXT record by Cloudflare's API.
func (r *challengeRecord) changeAtCloudflare(ctx context.Context, add bool) error {
	text, err := textfile.Read(r.KeyFile) // for each change, so a new token needs no restart
	if err != nil {
		return err
	}
	token := strings.TrimSpace(string(text))
	if !cloudflareTokenRE.MatchString(token) {
		return fmt.Errorf("%s must have an API token of Cloudflare, and nothing else", r.KeyFile)
	}

	provider := &cloudflare.Provider{APIToken: token, HTTPClient: r.http}
	change := provider.DeleteRecords
	if add {
		change = provider.AppendRecords
	}

	// The configured domain may be only a part of a zone. The library tells a missing zone only by its text.
	for _, label := range dns.Split(r.name) {
		zone := strings.TrimSuffix(r.name[label:], ".")
		record := libdns.TXT{Name: libdns.RelativeName(r.name, zone), TTL: recordTTL * time.Second, Text: r.value}
		_, err := change(ctx, zone, []libdns.Record{record})
		switch {
		case err == nil, cloudflareDuplicateRE.MatchString(err.Error()): // an interrupted order has left it
			return nil
		case cloudflareRefusalRE.MatchString(err.Error()):
			return fmt.Errorf("api.cloudflare.com: %w; the token in %s needs the permissions Zone:Read and DNS:Edit",
				err, r.KeyFile)
		case !strings.HasPrefix(err.Error(), "expected 1 zone, got 0"):
			return fmt.Errorf("api.cloudflare.com: %w", outbound.Explain(err))
		}
	}
	return fmt.Errorf("the token in %s sees no zone with this name at Cloudflare", r.KeyFile)
}
