package agent

import (
	"fmt"
	"regexp"
)

var (
	// frameLine matches a frame in a stack trace of Node.js, Java, .NET, Ruby or PHP. These print the error first.
	frameLine = regexp.MustCompile(`^(\s+at \S|\s+from \S+:\d+|#\d+ )`)
	// requireLine matches the list of modules that Node.js prints around the stack trace if a module is missing.
	requireLine = regexp.MustCompile(`^(- /\S+|  code: 'MODULE_NOT_FOUND',|  requireStack: \[|    '/.*',?|  \])$`)
	// goFileLine matches the second line of a frame of Go.
	goFileLine = regexp.MustCompile(`^\t\S+\.(go|s):\d+`)
	// kernelLine matches the call trace and the registers that Linux prints to the console of a virtual machine after a
	// panic.
	kernelLine = regexp.MustCompile(
		`^\[ *\d+\.\d+\] ( |(CPU|Hardware name|Tainted|Call [Tt]race|Code|Kernel Offset|R[A-Z0-9]{2}|[CF]S|[CD]R\d|PKRU):)`)
)

// keptFrameLines is the number of lines that stay of a long stack trace.
const keptFrameLines = 2

// lastOf returns at most n of the last lines. If there are more, it first shortens stack traces, which would hide the
// error before them.
func lastOf(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	var out []string
	for i := 0; i < len(lines); {
		end := i
		for end < len(lines) && isFrame(lines, end) {
			end++
		}
		if omitted := end - i - keptFrameLines; omitted > 1 {
			out = append(out, lines[i:i+keptFrameLines]...)
			out = append(out, fmt.Sprintf("    … %d more lines of the stack trace", omitted))
			i = end
			continue
		}
		out = append(out, lines[i])
		i++
	}
	return out[max(0, len(out)-n):]
}

func isFrame(lines []string, i int) bool {
	return frameLine.MatchString(lines[i]) || requireLine.MatchString(lines[i]) || kernelLine.MatchString(lines[i]) ||
		goFileLine.MatchString(lines[i]) || i+1 < len(lines) && goFileLine.MatchString(lines[i+1])
}
