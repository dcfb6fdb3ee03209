package routing

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// Guards finds requests that could pass around a guarded route. With a guard on /admin and none on /, Table gives
// //admin, /Admin and /admin;x to the open route, but many applications serve /admin for them. A driver refuses such
// requests with 400. A nil Guards refuses none.
type Guards struct {
	// The value of a route is its LoosePath. all has every route; exact and loose have the guarded ones.
	all, exact, loose map[string][]entry[string]
}

// NewGuards returns the Guards for the routes of one address, or nil if none of them is guarded.
func NewGuards(routes []sdk.Route) *Guards {
	type byHost = map[string][]entry[string]
	g := &Guards{all: byHost{}, exact: byHost{}, loose: byHost{}}
	for _, r := range routes {
		m := MatchOf(r)
		g.all[m.Host] = append(g.all[m.Host], entry[string]{path: m.Path})
		if r.Filters.IsGuarded() {
			loose := LoosePath(m.Path)
			g.exact[m.Host] = append(g.exact[m.Host], entry[string]{m.Path, loose})
			g.loose[m.Host] = append(g.loose[m.Host], entry[string]{loose, loose})
		}
	}
	for host := range g.exact {
		sortByLength(g.exact[host])
		sortByLength(g.loose[host])
	}
	if len(g.exact) == 0 {
		return nil
	}
	return g
}

// Patterns in lower case for data planes that apply the rules of Guards themselves.
const (
	// PlainAuthority matches the values of Host that all programs read in the same way.
	PlainAuthority = `^(([a-z0-9_-]+[.])*[a-z0-9_-]*|\[[0-9a-f:.]+\])(:[0-9]*)?$`
	// UnclearPath matches escaped paths in whose segments programs disagree: those with a dot segment, a NUL, or an
	// escaped slash in a parameter.
	UnclearPath = `(/|\\|%(25)?(2f|5c))([.]|%(25)?2e){1,2}(%20)*($|/|\\|;|%(25)?(2f|5c|3b))|%00|;[^/]*(\\|%2f|%5c)`
)

var plainAuthority, unclearPath = regexp.MustCompile(PlainAuthority), regexp.MustCompile(UnclearPath)

// IsUnclear reports whether an escaped path matches UnclearPath.
func IsUnclear(path string) bool {
	return (strings.ContainsAny(path, `%;\`) || strings.Contains(path, "/.")) &&
		unclearPath.MatchString(strings.ToLower(path))
}

// Refuses reports whether a request must be refused. It has the arguments of Table.Find.
func (g *Guards) Refuses(authority, path []byte) bool {
	return g != nil && g.refuses(authority, path)
}

func (g *Guards) refuses(authority, path []byte) bool {
	if !plainAuthority.MatchString(strings.ToLower(string(authority))) {
		return true
	}
	name, resolved, isUnclear := hostname(nil, authority), path, IsUnclear(string(path))
	if bytes.IndexByte(path, '%') >= 0 {
		resolved = decode(path)
	}
	own := string(name)
	for _, host := range []string{own, string(toWildcard(name)), ""} {
		if len(g.exact[host]) > 0 {
			exact, _ := find(g.exact[host], resolved)
			loose, _ := find(g.loose[host], []byte(LoosePath(string(path))))
			if exact != loose || isUnclear {
				return true
			}
		}
		_, isRouted := find(g.all[host], resolved)
		if isRouted && !isUnclear {
			return false // routes with a wider host get no such requests
		}
	}
	return false
}

// LoosePath returns a path as the most lenient application reads it: decoded twice, in lower case, with \ as /, and
// without empty segments, parameters, and dots or spaces at the end of a segment.
func LoosePath(path string) string {
	decoded := strings.ToLower(string(decode(decode([]byte(path)))))
	var loose strings.Builder
	for segment := range strings.FieldsFuncSeq(decoded, func(r rune) bool { return r == '/' || r == '\\' }) {
		segment, _, _ = strings.Cut(segment, ";")
		segment = strings.TrimRight(segment, ". \t\r\n")
		if segment != "" {
			loose.WriteString("/" + segment)
		}
	}
	return loose.String()
}

// CutPrefix returns the rest of an escaped path after the segments of prefix, which is not escaped. The rest keeps its
// escapes, and is empty or begins with /.
func CutPrefix(path, prefix string) (rest string, found bool) {
	if !strings.HasPrefix(string(decode([]byte(path)))+"/", prefix+"/") {
		return path, false
	}
	for range len(prefix) + 1 { // with the slash after it
		switch {
		case path == "":
			return "", true
		case isEscape(path):
			path = path[3:]
		default:
			path = path[1:]
		}
	}
	return "/" + path, true
}
