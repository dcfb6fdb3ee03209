package statedir_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

func TestCheckID(t *testing.T) {
	t.Parallel()
	for id, valid := range map[string]bool{
		"web-1": true, "A.b_c-1": true, strings.Repeat("x", 128): true,
		"": false, ".": false, "..": false, "-rf": false, "a/b": false, "a\nb": false, "web-1\n": false, "ż": false,
		strings.Repeat("x", 129): false,
	} {
		err := statedir.CheckID(id)
		if (err == nil) != valid || err != nil && sdk.CodeOf(err) != sdk.CodeInvalidConfig {
			t.Errorf("%q: %v, want valid %v", id, err, valid)
		}
	}
}
