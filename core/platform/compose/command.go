package compose

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	shellRE      = regexp.MustCompile(`(^|/)(ba|a|da|z)?sh$`)
	scriptFlagRE = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)
	plainWordRE  = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
)

func shellQuote(word string) string {
	if plainWordRE.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// scriptIndex returns the index of the script in arguments such as sh -c SCRIPT, or -1.
func scriptIndex(arguments []string) int {
	shell := slices.IndexFunc(arguments, shellRE.MatchString)
	for i := shell + 1; shell >= 0 && i < len(arguments)-1; i++ {
		if scriptFlagRE.MatchString(arguments[i]) {
			return i + 1
		}
	}
	return -1
}

func (c *converter) hasSecret(text string) bool { return c.contains(text, isSecret) }

// program returns the entrypoint and the command of a service, without secrets: arguments cannot have them.
func (c *converter) program(s *service) (entrypoint, command []string) {
	entrypoint, command = s.Entrypoint, s.Command
	if entrypoint != nil && strings.Join(entrypoint, "") == "" { // it removes that of the image
		entrypoint, command = command, nil
		if len(entrypoint) == 0 {
			c.noteBroken(s.key("entrypoint"), "not converted: set entrypoint to the program of the image")
		}
	}
	all := c.moveSecrets(s, s.key("command"), slices.Concat(entrypoint, command))
	switch {
	case !slices.ContainsFunc(all, c.hasSecret):
		return all[:len(entrypoint)], all[len(entrypoint):]
	case len(entrypoint) > 0:
		return c.throughShell(s, s.key("entrypoint"), all), nil
	case redisImageRE.MatchString(c.plain(s.Image)):
		return c.throughShell(s, s.key("command"), append([]string{"docker-entrypoint.sh"}, all...)), nil
	}
	for i := range all {
		all[i] = c.replace(all[i], func(ref reference) string {
			if !ref.isSecret {
				return c.marker(ref)
			}
			id := s.Name + " " + ref.name
			v := c.declare(id, "string", func(v *variable) {
				v.block.flag("sensitive", true)
				c.result.Required[v.name] = "example"
			})
			c.noteBroken(s.key("command"), "arguments cannot have secrets, so %s is the variable %s, which every user of "+
				"the cluster can read. If the program can, give it a secret in env instead", ref.name, v.name)
			return c.marker(reference{name: id, presence: required})
		})
	}
	return nil, all
}

// redisImageRE matches images whose entrypoint is known, and which take their password only as an argument.
var redisImageRE = regexp.MustCompile(`^(docker\.io/)?((library/)?redis|valkey/valkey)([:@]|$)`)

// throughShell returns a command in which a shell inserts the secrets into the arguments.
func (c *converter) throughShell(s *service, at key, arguments []string) []string {
	c.note(at, "arguments cannot have secrets, so a shell inserts the password from env. The image needs sh")
	words, values := []string{"exec"}, []string{"sh"}
	for _, argument := range arguments {
		word := ""
		for literal, ref := range c.split(argument) {
			if literal != "" {
				word += shellQuote(literal)
			}
			switch {
			case ref == nil:
			case ref.isSecret:
				word += `"$` + c.envWith(s, *ref) + `"`
			default: // the value of a variable must not become code
				word += fmt.Sprintf(`"${%d}"`, len(values))
				values = append(values, c.marker(*ref))
			}
		}
		words = append(words, cmp.Or(word, "''"))
	}
	if len(values) == 1 {
		values = nil
	}
	return append([]string{"sh", "-c", strings.Join(words, " ")}, values...)
}

// envWith returns the name of an environment variable that has a secret. It is a new one, which no script assigns.
func (c *converter) envWith(s *service, ref reference) string {
	name := strings.TrimPrefix(c.secretFor(s, ref).Name, c.prefix+"-")
	name = "SECRET_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	for {
		other, _ := c.only(s.env[name])
		_, exists := s.env[name]
		if !exists || other.isSecret && c.secretFor(s, other) == c.secretFor(s, ref) {
			s.env[name] = c.marker(ref)
			return name
		}
		name += "_"
	}
}

// moveSecrets makes a shell's script read its secrets from the environment.
func (c *converter) moveSecrets(s *service, at key, arguments []string) []string {
	i := scriptIndex(arguments)
	if i < 0 || !c.hasSecret(arguments[i]) {
		return arguments
	}
	script := ""
	for literal, ref := range c.split(arguments[i]) {
		script += literal
		switch {
		case ref == nil:
		case !ref.isSecret:
			script += c.marker(*ref)
		default:
			form := `${%s}`
			if !strings.Contains(script, "<<") {
				form = c.expansionOf(at, *ref, openQuote(script), arguments[:i])
			}
			if strings.Contains(script, "<<") || strings.Contains(script, "$(") || strings.Contains(script, "`") {
				c.note(at, "the script now reads its passwords from env. Check the quotes around them")
			}
			script += fmt.Sprintf(form, c.envWith(s, *ref))
		}
	}
	return slices.Replace(slices.Clone(arguments), i, i+1, script)
}

// shellSyntax has, for each open quote, the characters that a shell interprets in its script, but not in a variable.
var shellSyntax = map[byte]string{0: "$`\\\"';&|<>()\n", '"': "$`\\\"", '\'': "'"}

// expansionOf returns the format with which a script reads a secret from a variable, inside of a quote or not. Compose
// pastes the value into the script instead, so a note names each case in which the shell sees something else.
func (c *converter) expansionOf(at key, ref reference, quote byte, shell []string) string {
	hasSyntax := strings.ContainsAny(ref.value, shellSyntax[quote])
	if hasSyntax {
		c.note(at, "the script gets %s as it is. Under Compose, the shell interprets its special characters", ref.name)
	}

	isZsh := func(argument string) bool { return path.Base(argument) == "zsh" }
	switch {
	case quote == '"':
		return `${%s}`
	case quote == '\'':
		return `'"$%s"'`
	case ref.value == "":
		c.note(at, "the files lack %s, so the script gets it as one word, also if it is empty or has spaces. "+
			"If that is right, put it in quotes. Otherwise pass it in environment, and write $$ for its $", ref.name)
		return `"$%s"`
	case hasSyntax, !strings.ContainsAny(ref.value, " \t"):
		return `"$%s"`
	case slices.ContainsFunc(shell, isZsh): // it splits a variable only on request
		return `${=%s}`
	}
	return `${%s}`
}

// openQuote returns the quote that is open at the end of a script, or 0.
func openQuote(script string) (open byte) {
	for i := 0; i < len(script); i++ {
		switch b := script[i]; {
		case b == '\\' && open != '\'':
			i++
		case b == open:
			open = 0
		case open == 0 && (b == '"' || b == '\''):
			open = b
		case open == 0 && b == '#' && (i == 0 || script[i-1] <= ' '):
			i += strings.IndexByte(script[i:]+"\n", '\n')
		}
	}
	return open
}

func (c *converter) arguments(s *service, arguments []string) string {
	return list(each(arguments, func(text string) string { return c.expression(s, text, quote) }))
}
