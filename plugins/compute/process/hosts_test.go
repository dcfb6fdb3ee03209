package process_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A name hides the node's entry for it, also after the node's file was replaced, as sed -i does.
func TestNamesHideThoseOfTheNode(t *testing.T) {
	if !withOwnEtc(t) {
		return
	}
	replaceHosts := func() {
		text := []byte("127.0.0.9 DB mail # db\r\n::1 db\n")
		err := errors.Join(os.WriteFile("/etc/hosts+", text, 0o644), os.Rename("/etc/hosts+", "/etc/hosts"))
		if err != nil {
			t.Fatal(err)
		}
	}
	replaceHosts()
	n := newNode(t)
	spec := n.spec("/bin/sh", "-c", `while sleep 0.02; do read -r to <ask && cat /etc/hosts >new && mv new "$to"; done`)
	spec.Hosts = map[string]string{"db": "127.78.0.1"}
	n.create(spec)
	dir := filepath.Join(n.req.StateDir, "instances", spec.ID, "dir")
	for _, when := range []string{"at first", "after the replacement"} {
		err := os.WriteFile(filepath.Join(dir, "ask"), []byte(when+"\n"), 0o644)
		if err != nil {
			t.Fatal(err)
		}
		n.eventually("the instance has its names "+when, func() bool {
			text, _ := os.ReadFile(filepath.Join(dir, when)) // it may not be there yet
			return string(text) == "127.78.0.1 db\n127.0.0.9 mail\n"
		})
		replaceHosts()
	}
}
