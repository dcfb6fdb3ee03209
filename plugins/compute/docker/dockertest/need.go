package dockertest

import (
	"errors"
	"os"
	"testing"
)

// Need ends a test whose engine did not start. If the user cannot run one (ErrNotRoot), the test is skipped, or fails
// if the variable CI is set.
func Need(t testing.TB, err error) {
	t.Helper()
	switch {
	case err == nil:
	case errors.Is(err, ErrNotRoot) && os.Getenv("CI") == "":
		t.Skip(err)
	default:
		t.Fatal(err)
	}
}
