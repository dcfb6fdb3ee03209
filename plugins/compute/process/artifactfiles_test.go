package process_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// An instance that writes to files of its artifact changes only its own copy. Other instances do not see the change,
// and it is not drift.
func TestWritesStayWithTheInstance(t *testing.T) {
	n := newNode(t)
	dir := t.TempDir()
	for name, content := range map[string]string{
		"web": "#!/bin/sh\ncat log/*\n" + `
echo "of $INSTAR_INSTANCE" >log/out && echo x >tmp/cache/page && echo x >storage/new && mkdir storage/deep/er
cd "$(dirname "$(realpath "$0")")" && cat log/out conf/app.json log/../conf/app.json conf/other
echo x >"$INSTAR_ARTIFACT/log/by-name" 2>/dev/null
mv conf/other conf/moved && echo done`,
		"log/.keep": "", "log/old": "old\n", "tmp/cache/.keep": "", "storage/deep/file": "x",
		"conf/app.json": "default\n", "conf/other": "other\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		mode := os.FileMode(0o644)
		if name == "web" {
			mode = 0o755
		}
		if err := os.WriteFile(path, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
	}
	artifact := n.pin(dir)
	tree := ""
	for range 2 {
		spec := n.spec("./web")
		spec.Artifact, spec.Mounts = artifact, []sdk.Mount{{Path: "conf/app.json", Data: []byte("mounted\n")}}
		made := n.create(spec)
		n.exited(spec.ID)
		got := n.logs(spec.ID)
		want := []string{"old", "of " + spec.ID, "mounted", "mounted", "other"}
		if os.Geteuid() != 0 {
			want = append(want, "done") // files beside a mount are the driver's, which the instance is then
		}
		if !slices.Equal(got[:min(len(want), len(got))], want) {
			t.Errorf("it says\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if tree == "" {
			tree = n.treeOf(spec.ID)
		}
		if now := n.inspect(spec.ID); now.Fingerprint != made.Fingerprint || len(now.Drift.Changes) > 0 ||
			n.treeOf(spec.ID) != tree {
			t.Errorf("after its writes the drift is %q, and its artifact %s, want %s",
				now.Drift.Changes, n.treeOf(spec.ID), tree)
		}
	}
}
