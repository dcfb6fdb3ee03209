package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/instarhq/instar/sdk/kit/english"
)

// variable is a variable of the declaration.
type variable struct {
	name  string
	block *block
	// varies means that its uses have different defaults. Then its own default is empty, and each use has a condition.
	varies  bool
	isBlank bool // it has neither a value nor a default
}

func (v *variable) String() string { return "var." + v.name }

// declare returns the variable with an id, which is the name for those of the compose file. describe completes a new
// one.
func (c *converter) declare(id, typ string, describe func(*variable)) *variable {
	if c.variables[id] == nil {
		name := strings.ReplaceAll(c.variableNames.take(id), "-", "_")
		if unicode.IsDigit(rune(name[0])) {
			name = "_" + name
		}
		c.variables[id] = &variable{name: name, block: newBlock("variable", name).set("type", typ)}
		describe(c.variables[id])
	}
	return c.variables[id]
}

// require returns a variable without a default. The import validates with the example.
func (c *converter) require(id, typ, description, example string) *variable {
	return c.declare(id, typ, func(v *variable) {
		v.block.text("description", description)
		c.result.Required[v.name] = example
	})
}

// use returns the expression for a reference to a variable.
func (c *converter) use(ref reference) string {
	v := c.declare(ref.name, "string", func(v *variable) {
		uses := slices.DeleteFunc(slices.Clone(c.all), func(r reference) bool { return r.name != ref.name || r.isSecret })
		v.isBlank = slices.ContainsFunc(uses, isUnset)
		switch {
		case slices.ContainsFunc(uses, func(r reference) bool { return r.presence == required }):
			v.isBlank = false
			if c.IsSource {
				c.noteBroken(key{"services"}, "%s is required. Set it in .env, or with -var %[1]s=VALUE", ref.name)
			}
			c.result.Required[v.name] = strings.Trim(strings.ReplaceAll(v.name, "_", "-"), "-") + ".example"
		case slices.ContainsFunc(uses, func(r reference) bool { return defaultOf(r) != defaultOf(ref) }):
			v.varies = true
			v.block.set("default", `""`)
		default:
			v.block.set("default", defaultOf(ref))
		}
	})
	if v.varies && defaultOf(ref) != `""` {
		return fmt.Sprintf(`%s != "" ? %[1]s : %s`, v, defaultOf(ref))
	}
	return v.String()
}

func defaultOf(ref reference) string {
	if ref.presence == omitted {
		return "null"
	}
	return quote(ref.value)
}

// expression returns a marked text of a service as HCL. form is quote or heredoc.
func (c *converter) expression(s *service, text string, form func(string) string) string {
	of := func(ref reference) string {
		if ref.isSecret {
			return "secret." + c.secretFor(s, ref).Name
		}
		return c.use(ref)
	}
	ref, isOnly := c.only(text)
	if isOnly {
		return of(ref)
	}
	return c.replace(form(text), func(ref reference) string { return "${" + of(ref) + "}" })
}

func (c *converter) noteBlankVariables() {
	names := slices.Clone(c.Blank)
	for name, v := range inOrder(c.variables) {
		if v.isBlank {
			names = append(names, name)
		}
	}
	switch {
	case names == nil:
	case c.IsSource:
		c.note(key{"services"}, "%s %s empty, as under Compose. instar reads values from .env, not from the shell",
			english.Some(sortedSet(names), 10), english.Plural(len(names), "is", "are"))
	default:
		c.note(key{"services"}, "no value for %s, which the import does not read from the shell. To set one, "+
			"apply with -var %s=VALUE", english.Some(names, 10), c.variables[names[0]].name)
	}
}

// noteCutValues names the lines of EnvFiles that use a variable without a value or a default. It does not name the
// "variable", which is often the end of a password with a $.
func (c *converter) noteCutValues() {
	for _, v := range c.unset {
		text, _ := c.disk.readText(v.file) // the loader reports an unreadable file
		use := regexp.MustCompile(fmt.Sprintf(`(?m)^(?:export )?([\w.-]+) *[=:].*\$(%s\b|\{%[1]s\})`,
			regexp.QuoteMeta(v.name)))
		for _, at := range use.FindAllSubmatchIndex(text, -1) {
			line := strings.Count(string(text[:at[0]]), "\n") + 1
			c.noteAt(entry{file: v.file, line: line, key: key{string(text[at[2]:at[3]])}}, Broken,
				"a part is MISSING, because a $ begins a variable without a value. To keep the $, use single quotes")
			c.refuse(entry{file: v.file, line: line, key: key{string(text[at[2]:at[3]])}},
				"a $ begins a variable without a value. To keep the $, use single quotes. A secret of the cluster can be "+
					"used only in the compose file")
		}
	}
}

var envNameRE = regexp.MustCompile(`^[A-Za-z_][\w.-]*$`)

// readEnv merges env_file and environment.
func (c *converter) readEnv(s *service) error {
	s.env = map[string]string{}
	for _, file := range s.EnvFiles {
		at := s.key("env_file")
		var unset []string
		err := c.readEnvFile(s.env, c.disk.joinPath(c.dir, file.Path), file.Format, func(name string) (string, bool) {
			value, isSet := c.env[name]
			switch {
			case value != "":
				return c.marker(reference{name: name, value: value}), true
			case !isSet && s.Environment[name] != nil:
				return *s.Environment[name], true
			case !isSet:
				unset = append(unset, name)
			}
			return value, isSet
		})
		switch {
		case errors.Is(err, fs.ErrNotExist) && !bool(file.Required):
		case errors.Is(err, fs.ErrNotExist):
			c.noteBroken(at, "%s does not exist, so its variables are MISSING. Create it",
				file.Path)
			c.refuse(c.entryOf(at), "the commit does not have %s, so its variables would be missing. List them under "+
				"environment, each password as ${NAME}", file.Path)
		case err != nil:
			return c.positions.find(at).errorf("%w", err)
		case slices.ContainsFunc(unset, func(name string) bool { return s.env[name] == "" }):
			// They are not named, because the "variable" is often the end of a password with a $.
			c.note(at, "%s uses variables without a value. If they come from the shell, pass them with -var", file.Path)
			c.refuse(c.entryOf(at), "%s uses variables without a value. A secret of the cluster can be used only in the "+
				"compose file", file.Path)
		}
	}
	for name, value := range s.Environment {
		name = c.plain(name)
		if value == nil {
			value = new(c.marker(reference{name: name, presence: omitted}))
		}
		s.env[name] = *value
	}
	for name, value := range inOrder(s.env) {
		switch {
		case !envNameRE.MatchString(name) || strings.HasPrefix(name, "INSTAR_"):
			delete(s.env, name)
			word, _, _ := strings.Cut(name, " ") // "NAME: value" in a list is a name
			c.noteBroken(s.key("environment", word), "not converted: a name must consist of letters, digits, _, . and -, "+
				"and must not begin with a digit or INSTAR_. Rename it")
		case value != "" && value == c.env[name]: // passed on from .env
			s.env[name] = c.marker(reference{name: name, value: value})
		}
	}
	return nil
}

// writeEnvironments sets env of all services, and returns the locals with those that several of them have.
func (c *converter) writeEnvironments() *block {
	locals := newBlock("locals")
	all := each(c.services, func(s *service) string {
		return object(s.env, func(value string) string { return c.expression(s, value, quote) })
	})
	shared := map[string]string{}
	for i, s := range c.services {
		if shared[all[i]] == "" && len(s.env) > 1 && slices.Contains(all[i+1:], all[i]) {
			name := "env_" + strings.ReplaceAll(s.name, "-", "_")
			locals.set(name, all[i])
			shared[all[i]] = "local." + name
		}
		s.block.set("env", cmp.Or(shared[all[i]], all[i]))
	}
	return locals
}
