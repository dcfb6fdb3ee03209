package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/instarhq/instar/core/platform/passwords"
)

// Secret is a secret of the declaration.
type Secret struct {
	Name     string   `json:"name"`
	Services []string `json:"services"`
	Origin   string   `json:"origin"` // its name in the compose file
	Value    string   `json:"-"`      // empty: the files do not have it
	Unset    string   `json:"-"`      // the variable without a value for which Compose would insert an empty text

	file string // from which apply reads it, relative to the declaration
}

func (s *Secret) block() *block {
	b := newBlock("secret", s.Name).set("services", texts(s.Services))
	if s.file != "" {
		b.add("from", "file").text("path", s.file).flag("verbatim", true)
	}
	return b
}

// addSecret opens a secret to a service. Equal values share one secret, unless the values may change.
func (c *converter) addSecret(s *service, want Secret) *Secret {
	secret := first(c.secrets, func(have *Secret) bool {
		mayShare := have.Origin == want.Origin || want.Value != "" && !c.IsSource
		return have.Value == want.Value && have.file == want.file && mayShare
	})
	if secret == nil {
		prefix := c.prefix
		if unicode.IsDigit(rune(prefix[0])) {
			prefix = "s" + prefix // secret.NAME needs a letter
		}
		want.Name = c.secretNames.take(prefix, want.Origin)
		secret, c.secrets = &want, append(c.secrets, &want)
	}
	secret.Services = sortedSet(append(secret.Services, s.name))
	return secret
}

func (c *converter) secretFor(s *service, ref reference) *Secret {
	// The name of a secret in a source depends neither on its value nor on other services.
	origin := ref.name
	switch {
	case !c.IsSource:
		origin = cmp.Or(c.literals[ref.value].name, ref.name)
	case !c.passwords[ref.name] && c.env[ref.name] != ref.value:
		origin = s.Name + " " + ref.name
	}

	secret := c.addSecret(s, Secret{Origin: origin, Value: ref.value})
	if ref.presence == blank && !coolifyRE.MatchString(ref.name) { // Coolify would generate a password
		secret.Unset = ref.name
	}
	return secret
}

// isDistinctive reports whether a password is unlikely to be a name of something else, as "postgres" is.
func isDistinctive(value string) bool {
	return len(value) >= 16 || len(value) >= 6 && strings.ContainsFunc(value, unicode.IsLetter) &&
		strings.Trim(value, "abcdefghijklmnopqrstuvwxyz_-") != ""
}

func isSecret(ref reference) bool { return ref.isSecret }

// findPasswords replaces the passwords in the texts of all services by markers of secrets. The second round finds the
// other uses of those that the first one has learnt.
func (c *converter) findPasswords() {
	for name, value := range inOrder(c.env) { // they can be a part of other variables, or of a label
		if passwords.IsName(name) {
			c.password(name, value)
		}
	}
	for range 2 {
		for _, s := range c.services {
			for name, value := range inOrder(s.env) {
				c.concealEnv(s, name, value)
			}
		}
		for _, s := range c.services {
			s.Command, s.Entrypoint = c.concealArguments(s.Command), c.concealArguments(s.Entrypoint)
			if s.HealthCheck != nil {
				s.HealthCheck.Test = c.concealArguments(s.HealthCheck.Test)
			}
		}
	}
}

func (c *converter) concealEnv(s *service, name, value string) {
	ref, isOnly := c.only(value)
	switch {
	case !passwords.IsName(name):
		s.env[name] = c.conceal(value, false)
	case isOnly && c.lacksPassword(ref):
		s.env[name] = c.password(name, value)
	case isOnly && ref.value == "" && (ref.presence == known || ref.presence == omitted):
		s.env[name] = ""
		if ref.presence == omitted {
			delete(s.env, name)
		}
		if !c.IsSource {
			c.note(s.key("environment", name), "it has no value. To give it one, declare a secret, and use it in env")
		}
	default:
		if c.plain(value) != "" && c.contains(value, func(ref reference) bool { return ref.presence == blank }) {
			c.note(s.key("environment", name), "a $ begins a variable without a value. To keep the $, write $$")
		}
		s.env[name] = c.password(name, value)
	}
}

// password returns the marked text for a value that is a password as a whole.
func (c *converter) password(name, value string) string {
	value = c.withoutAccidents(name, value)
	ref, isOnly := c.only(value)
	if !isOnly && c.contains(value, isUnset) {
		return c.replace(value, func(ref reference) string { return c.password(name, c.marker(ref)) })
	}
	if !isOnly {
		ref = reference{name: name, value: c.plain(value)}
	}
	switch {
	case ref.isSecret || passwords.IsSwitch(ref.value):
		return value
	case c.lacksPassword(ref):
		ref.presence = blank
	case ref.value == "" && ref.presence == known:
		return ""
	}
	if isOnly {
		c.passwords[ref.name] = true
	}
	ref.isSecret = true
	if ref.value != "" && (c.literals[ref.value].name == "" || isOnly) {
		c.literals[ref.value] = ref
	}
	return c.marker(ref)
}

// withoutAccidents drops the "variables" that are rather the end of a password with a $, as Compose does. Otherwise
// the declaration would show the beginning of the password as text, and its end as the name of a secret.
func (c *converter) withoutAccidents(name, value string) string {
	if c.plain(value) == "" {
		return value
	}

	return c.replace(value, func(ref reference) string {
		isIntended := slices.Contains(c.braced, ref.name) || ref.name == strings.ToUpper(ref.name) ||
			passwords.IsName(ref.name)
		if ref.presence != blank || ref.isSecret || isIntended {
			return c.marker(ref)
		}

		c.noteBroken(key{"services"}, "a part of %s is MISSING, because a $ begins a variable without a value. "+
			"To keep the $, write $$", name)
		return ""
	})
}

// conceal replaces the passwords inside of a text. In code, such as a script, a value can be an expression.
func (c *converter) conceal(text string, isCode bool) string {
	text = c.replace(text, func(ref reference) string {
		if ref.isSecret || c.passwords[ref.name] || passwords.IsName(ref.name) {
			return c.password(ref.name, c.marker(ref))
		}
		inner := c.concealLiterals(ref.value, isCode)
		if inner != ref.value {
			return inner // the default of the variable would have a password
		}
		return c.marker(ref)
	})
	return c.concealLiterals(text, isCode)
}

func (c *converter) concealLiterals(text string, isCode bool) string {
	text = passwords.Replace(text, isCode, c.password)

	values := slices.SortedFunc(maps.Keys(c.literals), func(a, b string) int {
		return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) // a password can contain a shorter one
	})
	for _, value := range values {
		if isDistinctive(value) {
			text = strings.ReplaceAll(text, value, c.marker(c.literals[value]))
		}
	}
	return text
}

// concealArguments looks at all arguments together, because an option can announce a password in the next one.
func (c *converter) concealArguments(arguments []string) []string {
	if len(arguments) == 0 {
		return arguments
	}
	arguments = slices.Clone(arguments)
	for i, argument := range arguments { // the whole value of an option, whatever characters it has
		option, value, isJoined := strings.Cut(argument, "=")
		switch {
		case !passwords.IsOption(option):
		case isJoined:
			arguments[i] = option + "=" + c.password(strings.TrimLeft(option, "-"), value)
		case i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "-"):
			arguments[i+1] = c.password(strings.TrimLeft(option, "-"), arguments[i+1])
		}
	}
	return strings.Split(c.conceal(strings.Join(arguments, "\x00"), true), "\x00")
}

// hasPassword reports whether a setting that cannot have a secret has a password.
func (c *converter) hasPassword(name, value string) bool {
	return passwords.IsName(name) && value != "" && !passwords.IsSwitch(value) ||
		c.contains(c.concealLiterals(value, true), isSecret) || strings.Contains(value, "$2a$")
}

// withoutPasswords returns the labels or options that have no password, and names the others.
func (c *converter) withoutPasswords(at key, values map[string]string) map[string]string {
	out := map[string]string{}
	for name, value := range inOrder(values) {
		if c.hasPassword(name, value) {
			c.note(at.with(name), "not converted: it seems to have a password, and cannot use a secret. If it has none, add it")
			continue
		}
		out[name] = value
	}
	return out
}
