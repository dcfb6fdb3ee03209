package rootfs

import (
	"fmt"
	"strings"
	"testing"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestCommands(t *testing.T) {
	words := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) }
	for _, c := range []struct{ entrypoint, cmd, ofService, want string }{
		{"/entry", "app", "", "[] [/entry app]"},
		{"/entry", "app", "other", "[] [/entry other]"},
		{"", "bash", "", "[] []"},
		{"", "/sbin/init", "", "[] []"},
		{"", "/bin/sh,-c,/usr/sbin/init splash", "", "[] []"},
		{"/sbin/init", "--log-level=info", "", "[] []"},
		{"/sbin/init", "", "app", "[] [app]"},
		{"", "app", "/sbin/init", "[] []"},
		{"/entry", "/sbin/init", "", "[/entry /bin/true] []"},
		{"/entry", "app", "/sbin/init", "[/entry /bin/true] []"},
		{"/entry", "/sbin/init", "app", "[] [/entry app]"},
		{"/bin/sh,-c,app", "/sbin/init", "", "[] [/bin/sh -c app /sbin/init]"},
		{"", "/bin/bash,-o,pipefail,-c,/sbin/init", "", "[] []"},
		{"", "/usr/bin/env,bash,--login,-euxo,pipefail,-ec,exec /sbin/init", "", "[] []"},
		{"/bin/dash,-e,-c,/sbin/init", "/bin/dash,-e,-c,other", "app", "[] [app]"},
		{"sh,/entry", "/bin/bash,-e,-c,/sbin/init", "", "[sh /entry /bin/true] []"},
		{"/bin/bash,-e,-c,app", "/sbin/init", "", "[] [/bin/bash -e -c app /sbin/init]"},
		{"", "wc,-c,/sbin/init", "", "[] [wc -c /sbin/init]"},
	} {
		p, err := (&tree{dir: t.TempDir()}).readProcess(&oci.ImageConfig{Entrypoint: words(c.entrypoint), Cmd: words(c.cmd)})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(p.Commands(words(c.ofService))); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestInitInAStoredEntrypoint(t *testing.T) {
	stored := &Process{Entrypoint: []string{"/bin/bash", "-e", "-c", "/sbin/init"}}
	if got := fmt.Sprint(stored.Commands(nil)); got != "[] []" {
		t.Errorf("got %s", got)
	}
}
