package filter

import (
	"cmp"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

func stripPrefix(f *sdk.Filters) step {
	header := newReplacement(map[string]string{"X-Forwarded-Prefix": f.StripPrefix}, http1.KindDeclared)
	return func(p *Passage) *Answer {
		r := &p.Request
		if routing.IsUnclear(string(r.Path)) {
			return Text(400, "the path is ambiguous")
		}
		rest, found := routing.CutPrefix(string(r.Path), f.StripPrefix)
		if found {
			r.Target, r.Fields = append([]byte(cmp.Or(rest, "/")), r.Target[len(r.Path):]...), header.apply(r.Fields)
			r.SetPath()
		}
		return nil
	}
}
