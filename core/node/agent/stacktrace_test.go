package agent

import (
	"strings"
	"testing"
)

func TestLastLinesKeepTheErrorBeforeAStackTrace(t *testing.T) {
	const node, golang = "    at Module.load (node:internal/modules/cjs/loader:1266:32)\n", "main.serve()\n" +
		"\t/src/main.go:12 +0x1d\n"
	for name, c := range map[string]struct{ output, want string }{
		"Node.js": {
			"starting\nSyntaxError: Unexpected token\n" + strings.Repeat(node, 10) + "Node.js v20",
			"SyntaxError: Unexpected token\n" + node + node + "    … 8 more lines of the stack trace\nNode.js v20",
		},
		"missing module": {
			"Error: Cannot find module 'npm'\nRequire stack:\n- /a.js\n- /b.js\n" + node +
				"  code: 'MODULE_NOT_FOUND',\n  requireStack: [\n    '/a.js',\n    '/b.js'\n  ]",
			"Error: Cannot find module 'npm'\nRequire stack:\n- /a.js\n- /b.js\n    … 6 more lines of the stack trace",
		},
		"Go": {
			"panic: no database\ngoroutine 1 [running]:\n" + strings.Repeat(golang, 4),
			"panic: no database\ngoroutine 1 [running]:\n" + golang + "    … 6 more lines of the stack trace",
		},
		"short trace": {"Error\n" + strings.Repeat(node, 4), "Error\n" + strings.Repeat(node, 4)},
		"no trace":    {"1\n2\n3\n4\n5\n6\n7", "3\n4\n5\n6\n7"},
	} {
		got := strings.Join(lastOf(strings.Split(strings.TrimSuffix(c.output, "\n"), "\n"), 5), "\n")
		if want := strings.TrimSuffix(c.want, "\n"); got != want {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, want)
		}
	}
}
