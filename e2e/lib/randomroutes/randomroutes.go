// Package randomroutes draws sets of routes for tests, and says what they declare for a client that no guard admits.
package randomroutes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// Office is the only client that the guards admit.
const Office = "127.0.0.1"

// The hosts and paths of the requests that tell all drawn routes apart.
var (
	Hosts = []string{"a.shop.example", "b.shop.example", "c.shop.example", "localhost"}
	Paths = []string{"/", "/admin", "/admin/help", "/login"}
)

// Block is a route block.
type Block struct {
	Name, Path string
	Hosts      []string // one empty host: any
	IsGuarded  bool
	Redirects  bool // at its first host
}

// Set has the route blocks of a revision.
type Set []Block

// Next returns a valid set that has some parts of s. A set for a preview host has each path at most once.
func (s Set) Next(random *rand.Rand, forPreview bool) (next Set) {
	hosts := [][]string{{""}, {""}, Hosts[:1], Hosts[1:2], Hosts[:2], Hosts[:2], {"*.shop.example"}}
	for _, name := range []string{"one", "two", "three", "four"} {
		b := Block{
			Name: name, Path: Paths[max(0, random.IntN(len(Paths)+1)-1)], Hosts: hosts[random.IntN(len(hosts))],
			IsGuarded: random.IntN(5) < 2,
		}
		if i := slices.IndexFunc(s, func(old Block) bool { return old.Name == name }); i >= 0 {
			if random.IntN(3) > 0 {
				b.Path = s[i].Path
			}
			if random.IntN(3) > 0 {
				b.Hosts = s[i].Hosts
			}
		}
		b.Redirects = len(b.Hosts) > 1 && random.IntN(2) == 0

		conflicts := func(other Block) bool {
			sharesHost := slices.ContainsFunc(b.Hosts, func(host string) bool { return slices.Contains(other.Hosts, host) })
			return other.Path == b.Path && (forPreview || sharesHost)
		}
		if len(next) == 0 || random.IntN(5) > 0 && !slices.ContainsFunc(next, conflicts) {
			next = append(next, b)
		}
	}
	return next
}

// HCL returns the blocks as they are declared.
func (s Set) HCL(driver, listen string) string {
	var text strings.Builder
	for _, b := range s {
		fmt.Fprintf(&text, "route %q {\ndriver = %q\nlisten = %q\npath = %q\n", b.Name, driver, listen, b.Path)
		if len(b.Hosts) > 1 {
			fmt.Fprintf(&text, "hosts = [%q, %q]\n", b.Hosts[0], b.Hosts[1])
		} else {
			fmt.Fprintf(&text, "host = %q\n", b.Hosts[0])
		}
		if b.IsGuarded {
			fmt.Fprintf(&text, "allow = [%q]\n", Office)
		}
		if b.Redirects {
			fmt.Fprintf(&text, "redirect {\nhost = %q\nto = \"http://%s\"\n}\n", b.Hosts[0], b.Hosts[1])
		}
		text.WriteString("}\n")
	}
	return text.String()
}

// Routes returns the routes that the blocks declare.
func (s Set) Routes() (routes []core.RouteSpec) {
	for _, b := range s {
		for i, host := range b.Hosts {
			r := core.RouteSpec{
				Name: b.Name, Driver: "proxy", Listen: ":8080", Protocol: core.ProtocolHTTP, Port: "http",
				Host: host, Path: strings.TrimSuffix(b.Path, "/"), Filters: &core.Filters{},
			}
			if len(b.Hosts) > 1 {
				r.Name += "+" + host
			}
			if b.IsGuarded {
				r.Filters.Allow = []string{Office + "/32"}
			}
			if b.Redirects && i == 0 {
				r.Filters.Redirects = []core.Redirect{{To: "http://" + b.Hosts[1], Status: 308}}
			}
			routes = append(routes, r)
		}
	}
	return routes
}

// Answer returns the status that routes give to a request, and the index of the route, or -1.
func Answer(routes []core.RouteSpec, client, host, path string) (status, index int) {
	matches := map[int]routing.Match{}
	for i, r := range routes {
		matches[i+1] = routing.Match{Host: r.Host, Path: r.Path}
	}

	switch i := routing.NewTable(matches).Find([]byte(host), []byte(path)) - 1; {
	case i < 0:
		return 404, i
	case len(routes[i].Filters.Allow) > 0 && client != Office:
		return 403, i
	case len(routes[i].Filters.Redirects) > 0:
		return 308, i
	default:
		return 200, i
	}
}

// Status returns the status that the set declares for a request.
func (s Set) Status(client, host, path string) int {
	status, _ := Answer(s.Routes(), client, host, path)
	return status
}

// Guards reports whether instances with this set must not answer a stranger. At a host where the set does not forward
// the request, such as that of a preview, this holds for paths that it guards somewhere, and opens nowhere.
func (s Set) Guards(host, path string) bool {
	statuses := map[int]bool{}
	for _, declared := range Hosts {
		status := s.Status("", declared, path)
		if declared == host && status == 403 {
			return true
		}
		statuses[status] = true
	}
	return statuses[403] && !statuses[200]
}

// CopyHosts returns the hosts of a copy of an environment, with the host of the original that each stands for.
func CopyHosts(name string) map[string]string {
	hosts := map[string]string{}
	for _, host := range Hosts {
		hosts[strings.Replace(host, ".", "."+name+".", 1)], hosts[name+"."+host] = host, host
	}
	delete(hosts, "localhost")
	return hosts
}
