package dockerfile

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// value is a word whose variables are expanded.
type value struct {
	text       string
	uses       []string // the variables that went into it, also indirectly, and also unset ones
	isEnv      bool     // ENV has set it
	isDoubtful bool     // it depends on the builder, or on the machine that builds
}

// variables has what ARG and ENV have set, by name.
type variables map[string]value

// Get implements shell.EnvGetter.
func (v variables) Get(name string) (string, bool) {
	found, ok := v[name]
	return found.text, ok
}

// Keys implements shell.EnvGetter.
func (v variables) Keys() []string { return slices.Collect(maps.Keys(v)) }

// platformVariables returns the arguments that BuildKit sets. It takes the machine that builds to be like the nodes, so
// that all clients find the same base images.
func platformVariables(o Options) variables {
	all := variables{"TARGETSTAGE": {text: o.Target, isDoubtful: true}}
	platform := map[string]string{"PLATFORM": "linux/" + o.Architecture, "OS": "linux", "ARCH": o.Architecture}
	platform["VARIANT"] = ""
	for name, text := range platform {
		all["TARGET"+name] = value{text: cmp.Or(o.Args["TARGET"+name], text), isDoubtful: text == ""}
		all["BUILD"+name] = value{text: text, isDoubtful: true}
	}
	return all
}

func (r *reader) expand(s *stage, word string) value {
	result, err := r.lexer.ProcessWordWithMatches(word, s.variables)
	r.err = cmp.Or(r.err, err)

	expanded := value{text: result.Result, uses: slices.Collect(maps.Keys(result.Unmatched))}
	for name := range result.Matched {
		used := s.variables[name]
		expanded.uses = slices.Concat(expanded.uses, used.uses, []string{name})
		expanded.isDoubtful = expanded.isDoubtful || used.isDoubtful
	}

	slices.Sort(expanded.uses)
	expanded.uses = slices.Compact(expanded.uses)
	return expanded
}

// expandSource expands a word that selects files of the context.
func (r *reader) expandSource(s *stage, word string) string {
	source := r.expand(s, word)
	s.Variables = append(s.Variables, source.uses...)
	if source.isDoubtful {
		s.Seen = append(s.Seen, ".")
	}
	return source.text
}

func (r *reader) declareArgs(s *stage, words []string) {
	for _, word := range words {
		name, fallback, hasFallback := strings.Cut(word, "=")
		s.Args = append(s.Args, name)

		// Builders disagree on whether an ARG replaces an earlier ENV.
		if earlier := s.variables[name]; earlier.isEnv {
			earlier.isDoubtful = true
			s.variables[name] = earlier
			continue
		}

		given, isGiven := r.Args[name]
		global, isGlobal := r.head.variables[name]
		switch {
		case isGiven:
			s.variables[name] = value{text: given}
		case hasFallback:
			s.variables[name] = r.expand(s, fallback)
		case isGlobal:
			s.variables[name] = global
		}
	}
}

// setEnv takes three words for each variable: its name, its value, and their separator. No value sees another one of
// the same instruction.
func (r *reader) setEnv(s *stage, words []string) {
	set := variables{}
	for assignment := range slices.Chunk(words, 3) {
		expanded := r.expand(s, assignment[1])
		expanded.isEnv = true
		set[r.expand(s, assignment[0]).text] = expanded
	}
	maps.Copy(s.variables, set)
}
