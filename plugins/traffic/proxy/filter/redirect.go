package filter

import (
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

func redirect(f *sdk.Filters) step {
	return func(p *Passage) *Answer {
		if f.HTTPSPort != 0 {
			return redirectToHTTPS(p, f.HTTPSPort)
		}
		path, query := string(p.Request.Path), string(p.Request.Target[len(p.Request.Path):])
		for _, r := range f.Redirects {
			rest, found := routing.CutPrefix(path, r.Path)
			switch {
			case r.Exact && rest != "":
			case found && rest == "":
				return moved(r.Status, r.To+query)
			case found: // browsers read //host and /\host as another host
				return moved(r.Status, strings.TrimRight(r.To, "/")+"/"+strings.TrimLeft(rest, `/\`)+query)
			}
		}
		return nil
	}
}

func redirectToHTTPS(p *Passage, port int) *Answer {
	host := (&url.URL{Host: strings.ToLower(string(p.Request.Host))}).Hostname()
	if host == "" || p.Request.Target[0] != '/' {
		return Text(400, "use HTTPS")
	}
	authority := strings.TrimSuffix(net.JoinHostPort(host, strconv.Itoa(port)), ":443")
	return moved(308, "https://"+authority+string(p.Request.Target))
}

func moved(status int, location string) *Answer {
	return (&Answer{Status: status}).With("Location", location)
}
