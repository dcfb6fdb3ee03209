package compose

import (
	"fmt"
	"maps"
	"net"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// settings are flat settings of Traefik, with names in lower case.
type settings map[string]string

// below returns the settings with a prefix, without it.
func (s settings) below(prefix string) settings {
	out := settings{}
	for name, value := range s {
		rest, ok := strings.CutPrefix(name, prefix+".")
		if ok {
			out[rest] = value
		}
	}
	return out
}

// sections returns the first parts of the names.
func (s settings) sections() (names []string) {
	for name := range s {
		section, _, _ := strings.Cut(name, ".")
		names = append(names, section)
	}
	return sortedSet(names)
}

// take removes a setting, so that those remain that are not converted.
func (s settings) take(name string) string {
	defer delete(s, name)
	return s[name]
}

// isOn reports whether a section is enabled, by its own value or by one below it.
func (s settings) isOn(name string) bool {
	value, exists := s[name]
	return !strings.EqualFold(value, "false") && (exists || len(s.below(name)) > 0)
}

var indexRE = regexp.MustCompile(`(\[\d+\]|\.\d+)$`)

// joinLists turns settings such as middlewares[0] into one with commas.
func (s settings) joinLists() {
	for name := range inOrder(s) {
		list := indexRE.ReplaceAllString(name, "")
		if list != name {
			s[list] = strings.TrimPrefix(s[list]+","+s.take(name), ",")
		}
	}
}

// addYAML adds the decoded content of a configuration file.
func (s settings) addYAML(name string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for inner, below := range v {
			s.addYAML(strings.TrimPrefix(name+"."+strings.ToLower(inner), "."), below)
		}
		if len(v) == 0 {
			s[name] = ""
		}
	case []any:
		s[name] = strings.Join(each(v, func(x any) string { return fmt.Sprint(x) }), ",")
	case nil:
		s[name] = ""
	default:
		s[name] = fmt.Sprint(v)
	}
}

// traefik is what the files say about Traefik itself.
type traefik struct {
	own     settings          // its arguments, variables and files; empty if it is not in the project
	labels  settings          // of all services, because each can use the middlewares of the others
	listens map[string]string // addresses of the node by entry point; empty for one that is not published
}

// usualEntryPoints count if Traefik's configuration is unknown.
var usualEntryPoints = map[string]string{"web": ":80", "http": ":80", "websecure": ":443", "https": ":443"}

var traefikImageRE = regexp.MustCompile(`(^|/)traefik([:@]|$)`)

func isTraefikLabel(name string) bool { return strings.HasPrefix(strings.ToLower(name), "traefik.") }

func (s *service) traefikLabels() settings {
	all := settings{}
	for name, value := range inOrder(s.Labels) {
		all[strings.ToLower(name)] = value
	}
	all.joinLists()
	return all.below("traefik")
}

// readTraefik reads the routers of all services. Their routes replace a Traefik of the project.
func (c *converter) readTraefik() {
	c.traefik = traefik{own: settings{}, labels: settings{}, listens: map[string]string{}}
	proxy := first(c.services, func(s *service) bool { return traefikImageRE.MatchString(c.plain(s.Image)) })
	hasRouters := false
	for _, s := range c.services {
		maps.Copy(c.traefik.labels, s.traefikLabels())
		hasRouters = hasRouters || s != proxy && s.traefikLabels().isOn("http.routers")
	}
	if proxy != nil && hasRouters {
		c.readProxy(proxy)
		c.remove(proxy)
		c.note(proxy.key(), "left out, because routes replace it. Its dashboard, logs and plugins, and the routers of "+
			"its own labels and files, are not converted. If one of them guards a service, add that to its route")
	}
	for _, s := range c.services {
		c.readRouters(s)
	}
}

func (c *converter) readProxy(s *service) {
	own := c.traefik.own
	for name, value := range inOrder(s.env) {
		rest, ok := strings.CutPrefix(name, "TRAEFIK_")
		if ok {
			own[strings.ToLower(strings.ReplaceAll(rest, "_", "."))] = c.plain(value)
		}
	}
	option := ""
	for _, argument := range each(s.Command, c.plain) {
		name, value, _ := strings.Cut(argument, "=")
		if strings.HasPrefix(name, "--") {
			option, argument = strings.ToLower(name[2:]), value
		}
		own[option] = argument
	}
	for _, text := range c.fileTexts(s) {
		var content map[string]any
		if yaml.Unmarshal([]byte(text), &content) == nil {
			own.addYAML("", content)
		}
	}
	own.joinLists()
	for _, name := range own.below("entrypoints").sections() {
		address := strings.TrimSuffix(own["entrypoints."+name+".address"], "/tcp")
		_, number, _ := net.SplitHostPort(address)
		p := first(s.Ports, func(p types.ServicePortConfig) bool { return int(p.Target) == portNumber(number) })
		switch {
		case s.NetworkMode == "host":
			c.traefik.listens[name] = address
		case portNumber(p.Published) != 0:
			c.traefik.listens[name] = net.JoinHostPort(p.HostIP, p.Published)
		default:
			c.traefik.listens[name] = ""
		}
	}
}

// entryPoints returns those of a router that names none.
func (t traefik) entryPoints(hasTLS bool) []string {
	var all, defaults []string
	for name, listen := range inOrder(t.listens) {
		if t.own.isOn("entrypoints." + name + ".asdefault") {
			defaults = append(defaults, name)
		}
		// Traefik serves HTTP and HTTPS on one port, and instar only one of them.
		otherPort := ":443"
		if hasTLS || t.own.isOn("entrypoints."+name+".http.tls") {
			otherPort = ":80"
		}
		if listen != "" && name != "traefik" && !strings.HasSuffix(listen, otherPort) {
			all = append(all, name)
		}
	}
	switch {
	case defaults != nil:
		return defaults
	case all != nil:
		return all
	case hasTLS:
		return []string{"websecure"}
	}
	return []string{"web"}
}

func (t traefik) listen(entryPoint string) string {
	if len(t.listens) == 0 {
		return usualEntryPoints[entryPoint]
	}
	return t.listens[entryPoint]
}

// redirectTarget returns the entry point to which one redirects all requests, or nothing.
func (t traefik) redirectTarget(entryPoint string) string {
	to := strings.ToLower(t.own["entrypoints."+entryPoint+".http.redirections.entrypoint.to"])
	for name, listen := range inOrder(t.listens) {
		if strings.HasPrefix(to, ":") && strings.HasSuffix(listen, to) {
			return name
		}
	}
	return to
}

// middleware returns the settings of a middleware, which are empty for an unknown one.
func (t traefik) middleware(name string) settings {
	name, provider, _ := strings.Cut(strings.ToLower(name), "@")
	switch provider {
	case "", "docker", "swarm":
		return t.labels.below("http.middlewares." + name)
	case "file":
		return t.own.below("http.middlewares." + name)
	}
	return nil
}
