package compose

import (
	"fmt"
	"strings"
)

// Proxies are those in the config.json of Docker's client, which Compose gives to each container. An import only tells
// of them: the declaration must not depend on the machine that applies it.
type Proxies struct{ HTTPProxy, HTTPSProxy, FTPProxy, AllProxy, NoProxy string }

// noteProxies names the variables that each service would have had.
func (c *converter) noteProxies() {
	p := c.Proxies
	for _, s := range c.services {
		var entries []string
		for _, v := range []struct{ name, value string }{
			{"HTTP_PROXY", p.HTTPProxy},
			{"HTTPS_PROXY", p.HTTPSProxy},
			{"FTP_PROXY", p.FTPProxy},
			{"ALL_PROXY", p.AllProxy},
			{"NO_PROXY", p.NoProxy},
		} {
			lower := strings.ToLower(v.name)
			_, hasUpper := s.env[v.name]
			_, hasLower := s.env[lower]
			if v.value == "" || hasUpper || hasLower {
				continue
			}

			if strings.Contains(v.value, "@") { // it may have a password
				v.value = "${" + v.name + "}"
			}
			entries = append(entries, fmt.Sprintf("%s: %q, %s: %[2]q", v.name, v.value, lower))
		}

		if entries != nil {
			c.note(s.key(), "it does not get the proxies of Docker's config.json; if it needs them, add environment: {%s}",
				strings.Join(entries, ", "))
		}
	}
}
