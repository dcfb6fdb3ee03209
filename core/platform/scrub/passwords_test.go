package scrub

import (
	"slices"
	"testing"
)

func TestPasswordsInSettings(t *testing.T) {
	for line, want := range map[string][]string{
		"repo1-cipher-pass=open sesame": {"open sesame"},
		"DB_PASS=sesame":                {"sesame"},
		"passphrase=sesame host=db":     {"sesame"},
		"bypass=true":                   nil,
	} {
		if got := PasswordsIn(line); !slices.Equal(got, want) {
			t.Errorf("%s has the passwords %q, want %q", line, got, want)
		}
	}
}
