package outside

import "github.com/instarhq/instar/sdk/kit/setting"

// HintAtSource says what to do about nodes that lack the source of a volume, which another node has.
func HintAtSource(service, holder, source string) string {
	return "copy and allow it there, or " + HintAtConstraint(service, holder) + ". To allow it, " +
		setting.InBlock("volumes", "allow", []string{source})
}
