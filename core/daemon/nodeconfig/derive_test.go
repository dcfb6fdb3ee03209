package nodeconfig

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDeriveBlock(t *testing.T) {
	for text, want := range map[string]string{
		"derive \"docker\" {\nenv = { A = \"b\" }\ntimeout = \"1m\"\n}": "map[docker:{[] map[A:b] 1m0s}]",

		`derive "libvirt" {}`:                        "only the driver docker",
		`derive "libvirt" { command = ["sh"] }`:      "not the full path",
		`derive "docker" { timeout = "0s" }`:         "not a valid timeout",
		`derive "docker" { env = { "a b" = "c" } }`:  "not a valid name",
		"derive \"docker\" {}\nderive \"docker\" {}": "only one such block",
	} {
		path := filepath.Join(t.TempDir(), "instard.hcl")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		config, err := Load(path)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(config.Derive)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", text, got, want)
		}
	}
}
