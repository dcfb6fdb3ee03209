package spec

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

func (s *serviceDecoder) env() {
	attr, ok := s.content.Attributes["env"]
	if !ok {
		return
	}
	s.places.put(attr.Expr.Range(), s.at("env")...)
	if pairs, diags := hcl.ExprMap(attr.Expr); !diags.HasErrors() {
		for _, pair := range pairs {
			if name := hcl.ExprAsKeyword(pair.Key); name != "" {
				s.places.put(pair.Value.Range(), s.at("env", name)...)
			}
		}
	}
	secrets := namesIn(s.scope.references(attr.Expr), rootSecret) // only the cluster knows which ones exist
	plain, diags := evalPlain(attr.Expr, cty.Map(cty.String), "env",
		s.reader(&placeholders{ports: s.ports, secrets: secrets}, func(string) bool { return true }))
	s.add(diags)
	env, ok := plain.(map[string]any)
	if !ok {
		return
	}
	s.spec.Env = make(map[string]string, len(env))
	for name, value := range env {
		s.spec.Env[name], _ = value.(string)
	}
}

var envRE = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)

// reservedEnv begins the environment variables that drivers set themselves.
const reservedEnv = "INSTAR_"

func (s *serviceChecker) env() {
	for _, name := range keysOf(s.spec.Env) {
		switch value := s.spec.Env[name]; {
		case !envRE.MatchString(name):
			s.fault("Invalid name",
				fmt.Sprintf("%q is not a valid name for an environment variable: use letters, digits, _, . and -, "+
					"and begin with a letter or _.", name), "env", name)
		case strings.HasPrefix(name, reservedEnv):
			s.fault("Reserved name",
				fmt.Sprintf("%q begins with %s, which is reserved for variables that drivers set.", name, reservedEnv), "env", name)
		case strings.ContainsRune(value, 0):
			s.fault("Invalid value", "An environment variable cannot hold a NUL character.", "env", name)
		default:
			s.placeholders(value, "env", name)
		}
	}
}

func (f *flattener) env(s *core.Spec) {
	for _, name := range keysOf(s.Env) {
		f.add("env"+step(name), quote(s.Env[name]))
	}
}
