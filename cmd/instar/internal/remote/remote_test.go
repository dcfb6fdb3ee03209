package remote

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDestinations(t *testing.T) {
	for given, want := range map[string]string{
		"ops@n1,n2,root@n3,n4":             "ops@n1,ops@n2,root@n3,ops@n4",
		"ops@[fd00::1],[fd00::2]:22":       "ops@fd00::1,ssh://ops@[fd00::2]:22",
		"n1,ops@n2,n3":                     "n1,ops@n2,n3",
		"ssh://a@b@n1:22,ssh://n2:2,fd::1": "ssh://a@b@n1:22,ssh://a@b@n2:2,a@b@fd::1",

		"": "", "-v": "", "ops@-v": "", "ops@": "", "@n1": "", "n1 n2": "", "ops@n1,n1": "",
	} {
		got, err := Destinations(strings.Split(given, ","))
		if strings.Join(got, ",") != want || (err != nil) != (want == "") {
			t.Errorf("%q gives %q, %v; want %q", given, got, err, want)
		}
	}
}

func TestRunKeepsTextAndHidesOutput(t *testing.T) {
	bin := t.TempDir()
	for name, text := range map[string]string{
		"ssh":  `while [ "$1" != -- ]; do shift; done; echo welcome; SSH_CONNECTION='a b' exec sh -c "$3"`,
		"id":   "echo 1000",
		"sudo": `unset SSH_CONNECTION; shift; exec "$@"`,
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	shell, err := Open()
	if err != nil {
		t.Fatal(err)
	}
	defer shell.Close()
	const text = "it's \"$HOME\" `true` \\ *\n"
	out, err := shell.Run(t.Context(), "n1", Script{
		Title: "try", Text: `printf '%s|' "$SSH_CONNECTION" "$@"; cat; echo reason >&2; false; echo more`,
		Args: []string{text, ""}, Input: strings.NewReader("secret"),
	})
	if out != "a b|"+text+"||secret" || err == nil || err.Error() != "n1: try: exit status 1\n  reason" {
		t.Errorf("the output is %q, and the error %v", out, err)
	}
}
