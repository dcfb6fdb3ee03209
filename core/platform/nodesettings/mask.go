package nodesettings

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scrub"
)

// Masked stands for what may be a credential.
const Masked = scrub.Masked

// The log is kept for ever, and not every driver marks its credentials as sensitive. So names and forms count, too.
var (
	credentialName = regexp.MustCompile(`(?i)secret|token|passw|passphrase|credential|authoriz|bearer|cookie|header|` +
		`webhook|license|keys?$|(^|[_.-])(key|pass|pw|pwd|pin|psk|pat|jwt|hmac|auth|login|dsn|community|env|environment|` +
		`vars|variables|args|arguments|flags)($|[_.-])`)
	referenceName = regexp.MustCompile(`(?i)_(files?|dir|path)$`) // names the place of a credential
	commandName   = regexp.MustCompile(`(?i)(^|_)(command|cmd|argv|exec|hook|script)$`)

	freeText   = regexp.MustCompile(`[\s={]`) // a command line, a header, a connection string or a document
	longWord   = regexp.MustCompile(`[^\s=;,&"']{12,}`)
	assignment = regexp.MustCompile(`[=:]\s*["']?([^\s;,&"']+)`)

	location = regexp.MustCompile(`(?i)(?:host|server|addr|address|endpoint|url|port|region|zone|tenant|project|` +
		`account|namespace|database|dbname|cluster|context|profile|workspace|dir)(?:[_-]?id)?["=:, ]+([^\s"&;\\]+)`)
	urlCredential = regexp.MustCompile(`(?i)(://)[^/\s]*@|([?&;\s][\w-]*(?:token|secret|password|key|sig)=)[^&;\s]*`)
)

// tokenLength is the length from which a segment of a URL's path may be a token.
const tokenLength = 12

// masker writes one value.
type masker struct {
	isForeign bool // a driver defines the value, so its meaning is unknown
	secrets   []string
}

// mask returns the value as text, and what it has left out.
func (v Value) mask(drivers []core.Driver) (text string, secrets []string) {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(v.JSON))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return Masked, nil
	}

	m := masker{isForeign: v.Driver != ""}
	if m.isForeign && !v.isPublic(drivers) {
		text = m.hide(value)
	} else {
		text = m.show(v.Name, value)
	}
	return text, m.secrets
}

// Locations returns the parts of a value that name a backend, such as the eu of --region=eu, even if Show masks them.
func (v Value) Locations() (found []string) {
	m := masker{isForeign: true}
	for _, match := range location.FindAllSubmatch(v.JSON, -1) {
		found = append(found, m.showText(string(match[1])))
	}
	return found
}

// Doubtful returns a value without what is surely a credential. Show masks more of it, so it must not be published.
func (v Value) Doubtful() string {
	if namesCredential(v.Name) {
		return ""
	}
	return WithoutPassword(strings.ReplaceAll(string(v.JSON), `\u0026`, "&"))
}

func namesCredential(name string) bool {
	return credentialName.MatchString(name) && !referenceName.MatchString(name)
}

// WithoutPassword removes only what is surely a credential from an address. The rest still identifies its backend.
func WithoutPassword(address string) string { return urlCredential.ReplaceAllString(address, "$1$2") }

// isPublic reports whether a version of the driver describes the attribute, and none calls it sensitive.
func (v Value) isPublic(drivers []core.Driver) (isKnown bool) {
	for _, d := range drivers {
		at := slices.IndexFunc(d.Target, func(a core.Attribute) bool { return a.Name == v.Name })
		if at < 0 || string(d.Kind)+"/"+d.Name != v.Driver {
			continue
		}
		if d.Target[at].Sensitive {
			return false
		}
		isKnown = true
	}
	return isKnown
}

func (m *masker) show(name string, value any) string {
	_, isSwitch := value.(bool)
	if namesCredential(name) && !isSwitch {
		return m.hide(value)
	}

	switch value := value.(type) {
	case nil:
		return "null"
	case string:
		return m.showText(value)
	case []any:
		return m.showList(name, value)
	case map[string]any:
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(value)) {
			pairs = append(pairs, m.showText(key)+" = "+m.show(key, value[key]))
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	default:
		return fmt.Sprint(value)
	}
}

// showList ends a command after its program, and another list at its first option.
func (m *masker) showList(name string, list []any) string {
	var items []string
	for i, item := range list {
		text, _ := item.(string)
		isArgument := commandName.MatchString(name) && (i > 0 || freeText.MatchString(text))
		if isArgument || strings.HasPrefix(text, "-") {
			items = append(items, m.hide(list[i:]))
			break
		}

		// In {name = "Authorization", value = "…"}, no key tells that it is a credential.
		if pair, isObject := item.(map[string]any); isObject && pair["value"] != nil {
			items = append(items, m.hide(item))
			continue
		}
		items = append(items, m.show("", item))
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (m *masker) showText(text string) string {
	scheme, rest, isURL := strings.Cut(text, "://")
	isURL = isURL && !freeText.MatchString(scheme) && !strings.ContainsAny(rest, " \t\n")
	user, _, hasUser := strings.Cut(text, "@")
	hasPassword := hasUser && strings.Contains(user, ":")

	switch {
	case isURL:
		return strconv.Quote(scheme + "://" + m.showURL(rest))
	case hasPassword, m.isForeign && freeText.MatchString(text):
		return m.hide(text)
	default:
		return strconv.Quote(text)
	}
}

// showURL masks what follows the scheme: the user, the parameters, and for a driver what looks like a token in the
// path. It does not use url.Parse, because a password may have characters that are not escaped.
func (m *masker) showURL(rest string) string {
	user, parameters := "", ""
	if at := strings.LastIndex(rest, "@"); at >= 0 {
		if strings.ContainsAny(rest[:at], "?#;") { // the @ may be part of a parameter
			return m.hide(rest)
		}
		user, rest = m.hide(rest[:at])+"@", rest[at+1:]
	}
	if at := strings.IndexAny(rest, "?#;"); at >= 0 {
		parameters, rest = rest[at:at+1]+m.hide(rest[at+1:]), rest[:at]
	}

	segments := strings.Split(rest, "/")
	mayHaveToken := m.isForeign && segments[0] != "" // without a host, it is a file or a socket
	for i := 1; mayHaveToken && i < len(segments); i++ {
		if len(segments[i]) >= tokenLength {
			segments[i] = m.hide(segments[i])
		}
	}
	return user + strings.Join(segments, "/") + parameters
}

// hide notes the texts of a value as secrets, with the parts that a program may print alone.
func (m *masker) hide(value any) string {
	switch value := value.(type) {
	case json.Number:
		m.secrets = append(m.secrets, value.String())
	case string:
		unescaped, _ := url.PathUnescape(value)
		for _, text := range []string{value, unescaped} {
			m.secrets = append(append(m.secrets, text), longWord.FindAllString(text, -1)...)
			for _, match := range assignment.FindAllStringSubmatch(text, -1) {
				m.secrets = append(m.secrets, match[1])
			}
		}
	case []any:
		for _, item := range value {
			m.hide(item)
		}
	case map[string]any:
		for _, item := range value {
			m.hide(item)
		}
	}
	return Masked
}
