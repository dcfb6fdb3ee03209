package ui

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// attributes are those of a new service, as its plan lists them.
type attributes []core.Diff

// values returns the values of the paths with a prefix. Single words lose their quotes.
func (a attributes) values(prefix string) (values []string) {
	for _, d := range a {
		if d.Path != prefix && !strings.HasPrefix(d.Path, prefix+"[") {
			continue
		}
		if word, err := strconv.Unquote(d.New); err == nil && word != "" && !strings.ContainsAny(word, " \t\n") {
			d.New = word
		}
		values = append(values, d.New)
	}
	return values
}

func (a attributes) get(path string) string { return strings.Join(a.values(path), " ") }

// between returns the middle of the paths that have a prefix and a suffix.
func (a attributes) between(prefix, suffix string) (names []string) {
	for _, d := range a {
		if rest, ok := strings.CutPrefix(d.Path, prefix); ok && strings.HasSuffix(rest, suffix) {
			names = append(names, strings.TrimSuffix(rest, suffix))
		}
	}
	return names
}

// routeURL returns the address of the route with a path.
func (a attributes) routeURL(route string) string {
	scheme := a.get(route + ".protocol")
	if scheme == string(core.ProtocolHTTP) && a.between(route+".tls", "") != nil {
		scheme = "https"
	}
	host, listen := a.get(route+".host"), a.get(route+".listen")
	if host == "" && strings.HasPrefix(listen, ":") {
		host = "*"
	}
	url := scheme + "://" + RouteAddress(host, listen, a.get(route+".path"))
	if host != "" && !strings.HasPrefix(listen, ":") {
		url += " on " + listen
	}
	return url
}

// printNewService says what will run, and where it listens. -o json has every attribute.
func (u *UI) printNewService(a attributes) {
	line := func(label, text string) {
		if text != "" {
			u.Tell("  %s %-9s %s\n", u.Style.Good("+"), label, table.ShortDigests(strings.TrimSpace(text)))
		}
	}
	if source := a.get("artifact.source"); source != "" {
		line("artifact", source+"  "+a.get("artifact.digest"))
	}
	if driver := a.get("compute.driver"); driver != "" {
		command := slices.Concat(a.values("compute.entrypoint"), a.values("compute.command"), a.values("compute.args"))
		line("runs", strings.TrimSuffix(driver+": "+strings.Join(command, " "), ": "))
		routes := a.between("route", ".listen")
		for i, name := range routes {
			routes[i] = a.routeURL("route" + name)
		}
		line("listens", cmp.Or(table.Some(routes), "on no route"))
	}
	for _, name := range []string{"cpu", "memory"} {
		line(name, DescribeChange(core.Diff{Path: "resources." + name, New: a.get("resources." + name)}))
	}
	line("env", table.Some(a.between("env.", "")))
	line("files", table.Some(a.between("mount.", "")))
}
