package filter

import (
	"strings"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/sdk"
)

// setHeaders changes the request. Passage changes the answers, because those of earlier steps get the headers, too.
func setHeaders(f *sdk.Filters) step {
	host, others := "", map[string]string{}
	for name, value := range f.RequestHeaders {
		if strings.EqualFold(name, "host") {
			host = value
		} else {
			others[name] = value
		}
	}
	headers := newReplacement(others, http1.KindDeclared)
	return func(p *Passage) *Answer {
		r := &p.Request
		if host != "" {
			original := newReplacement(map[string]string{"X-Forwarded-Host": string(r.Host)}, http1.KindDeclared)
			r.Host, r.Fields = []byte(host), original.apply(r.Fields)
		}
		r.Fields = headers.apply(r.Fields)
		return nil
	}
}
