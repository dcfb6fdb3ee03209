package unsaved_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/unsaved"
)

var backup = &core.Backup{Parts: []core.BackupPart{{Source: "/srv/saved"}}}

func describe(needs []unsaved.Need) string {
	var texts []string
	for _, u := range unsaved.List("db", needs) {
		if u.IsData {
			u.Text += " (data)"
		}
		texts = append(texts, u.Text)
	}
	return strings.Join(texts, "; ")
}

func TestNeedsOfADeclaration(t *testing.T) {
	for _, c := range []struct{ driver, config, mounted, want string }{
		{"process", `{"command":["sh","-c","./web /api/v1 http://host/data/x data/var/y >/dev/null"]}`, "", ""},
		{"process", `{"command":["/srv/saved/web","-dir=/srv/saved/x"],"user":"nobody"}`, "", ""},
		{"process", `{"command":["/opt/pg"],"user":"pg"}`, "", "it needs the account pg; it runs the program /opt/pg"},
		{"process", `{"command":["./web","sqlite:///srv/a.db"]}`, "", "its declaration names /srv/a.db"},
		{"process", `{}`, "# dir /var/old\r\ndir /var/lib/redis/\r\n", "its declaration names /var/lib/redis"},
		{"docker", `{"command":["/opt/pg","/var/lib/pg"],"user":"pg","networks":["host"]}`, "", ""},
		{"docker", `{"networks":["back"]}`, "", "it needs the engine's network back"},
		{"docker", `{"node_files":["/a:/x:ro","/b:/y"]}`, "", "it reads /a; it may write to the node's file /b (data)"},
	} {
		spec := &core.Spec{Compute: core.Compute{Driver: c.driver, Config: []byte(c.config)}, Mounts: []core.Mount{{}}}
		driver := &core.Driver{Kind: core.DriverCompute, Name: c.driver}
		got := describe(unsaved.InSpec(driver, spec, backup, func(core.Mount) []byte { return []byte(c.mounted) }))
		if got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.driver, c.config, got, c.want)
		}
	}
}

func TestNeedsBehindLinks(t *testing.T) {
	for _, c := range []struct{ driver, source, target, want string }{
		{"process", "", "../inside", ""},
		{"process", "", "/dev/stdout", ""},
		{"process", "", "/srv/saved/wal", ""},
		{"process", "/srv/pg", "/srv/pg/wal", ""},
		{"process", "/srv/pg", "../../saved", ""},
		{"process", "", "/mnt/wal", `"/mnt/wal" (data)`},
		{"process", "", "/srv/saved/../wal", `"/srv/wal" (data)`},
		{"process", "", "../../wal", `"../wal" (data)`},
		{"process", "/srv/pg", "../../pg-wal", `"/srv/pg-wal" (data)`},
		{"process", "", "/usr/bin/python3", `"/usr/bin/python3"`},
		{"docker", "", "/usr/local/bin/python3", ""},
		{"docker", "", "../../logs/wal", ""},
		{"docker", "", "/srv/saved", `whatever the instance writes to "/srv/saved"`},
	} {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, "db"), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(c.target, filepath.Join(dir, "db/pg_wal")); err != nil {
			t.Fatal(err)
		}

		spec := &core.Spec{
			Compute: core.Compute{Driver: c.driver},
			Volumes: []core.VolumeSpec{{Name: "data", Path: "/data", Source: c.source}, {Name: "logs", Path: "/logs"}},
		}
		driver := &core.Driver{Kind: core.DriverCompute, Name: c.driver}
		needs, err := unsaved.BehindLinks(t.Context(), driver, spec, &spec.Volumes[0], dir, backup)
		got := strings.TrimPrefix(describe(needs), `the link "db/pg_wal" in volume data leads to `)
		if err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestLongListHidesNoData(t *testing.T) {
	needs := append(make([]unsaved.Need, 1000), unsaved.Need{Kind: unsaved.Data})
	list := unsaved.List("db", needs)
	got := fmt.Sprint(len(list), list[len(list)-1])
	if got != "9 {db it needs more like that (993) true}" {
		t.Error(got)
	}
}
