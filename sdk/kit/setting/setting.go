// Package setting writes the end of a refusal that a setting of the node would lift: the lines to add, and the command
// that adds them.
package setting

import (
	"fmt"
	"strings"
)

// Advice comes before the lines.
const Advice = "merge this into the node's settings with `instar cluster configure`:"

const (
	// lineBreak stands between lines, because events and tables show a message as one line.
	lineBreak = " ⏎ "
	anyTarget = `KIND "DRIVER" "TARGET"`
)

// Hint returns the advice to add some lines of HCL.
func Hint(lines ...string) string { return Advice + " " + strings.Join(lines, lineBreak) }

// InBlock is Hint for one attribute. The value is a string, a number, or a list of strings.
func InBlock(block, attribute string, value any) string {
	return Hint(block + " { " + attribute + " = " + Value(value) + " }")
}

// InTarget is InBlock for the target of a driver. instard fills in the names of the driver and the target.
func InTarget(attribute string, value any) string { return InBlock(anyTarget, attribute, value) }

// Allow is InTarget for one more entry of a list.
func Allow(list, entry string) string { return InTarget(list, []string{entry}) }

// NewTarget is Hint for a missing target. Its name may be empty.
func NewTarget[Kind ~string](kind Kind, driver, name string) string {
	return Hint(Target(kind, driver, name) + " {}")
}

// Target returns the head of a target's block. An empty name becomes "local".
func Target[Kind ~string](kind Kind, driver, name string) string {
	if name == "" {
		name = "local"
	}
	return fmt.Sprintf("%s %q %q", kind, driver, name)
}

// Value returns a string, a number or a list of strings as HCL.
func Value(value any) string {
	switch value := value.(type) {
	case string: // it may come from a service, and must stay one text
		return strings.NewReplacer("${", "$${", "%{", "%%{", "⏎", `\u23ce`).Replace(fmt.Sprintf("%q", value))
	case []string:
		items := make([]string, len(value))
		for i, item := range value {
			items[i] = Value(item)
		}
		return "[" + strings.Join(items, ", ") + "]"
	default:
		return fmt.Sprint(value)
	}
}

// ForTarget completes the hints of InTarget in a message with a result of Target.
func ForTarget(message, target string) string { return strings.ReplaceAll(message, anyTarget, target) }

// Unfold puts each line of a longer hint on a line of its own, for a terminal.
func Unfold(message string) string {
	if !strings.Contains(message, Advice) || !strings.Contains(message, lineBreak) {
		return message
	}
	return strings.NewReplacer(Advice+" ", Advice+"\n  ", lineBreak, "\n  ").Replace(message)
}
