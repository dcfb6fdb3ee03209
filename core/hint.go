package core

import (
	"fmt"
	"slices"
	"strings"
)

// Remedy is a command of the client that a hint names.
type Remedy struct {
	Command string `json:"command"` // its name: "volume failover"
	// Args are its flags and arguments. A word in capitals, such as NODE, stands for a choice of the operator.
	Args []string `json:"args,omitempty"`
}

// Command returns the command of the client with this name.
func Command(name string, args ...string) Remedy { return Remedy{Command: name, Args: args} }

// String returns the command as it is typed.
func (r Remedy) String() string {
	return strings.Join(append([]string{"instar", r.Command}, r.Args...), " ")
}

// Hint returns a hint that is only the command.
func (r Remedy) Hint() Hint { return Hintf("%s", r) }

// Remedies are the commands of a hint, in the order of its text. Error and Risk point to them, so that programs can go
// on comparing values of those types.
type Remedies []Remedy

// All returns the commands. r may be nil.
func (r *Remedies) All() []Remedy {
	if r == nil {
		return nil
	}
	return *r
}

// Has reports whether a command has this name. r may be nil.
func (r *Remedies) Has(command string) bool {
	return slices.ContainsFunc(r.All(), func(one Remedy) bool { return one.Command == command })
}

// Hint says what an operator can do: as a text for people, and as commands for programs.
type Hint struct {
	Text     string
	Remedies *Remedies // nil: none
}

// Hintf formats a hint. It collects the commands of the arguments that are a Remedy or a Hint.
func Hintf(format string, args ...any) Hint {
	var all Remedies
	for _, arg := range args {
		switch arg := arg.(type) {
		case Remedy:
			all = append(all, arg)
		case Hint:
			all = append(all, arg.Remedies.All()...)
		}
	}

	h := Hint{Text: fmt.Sprintf(format, args...)}
	if len(all) > 0 {
		h.Remedies = &all
	}
	return h
}

// String returns the text, so that a hint can be a part of another one.
func (h Hint) String() string { return h.Text }

// IsZero reports whether there is no hint.
func (h Hint) IsZero() bool { return h.Text == "" }

// JoinHints joins hints like strings.Join.
func JoinHints(hints []Hint, separator string) (joined Hint) {
	for i, h := range hints {
		if i > 0 {
			h = Hintf("%s%s%s", joined, separator, h)
		}
		joined = h
	}
	return joined
}
