package pack

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestPrivateEntriesAreFound(t *testing.T) {
	for ignore, want := range map[string]string{
		"":                       ".env .git api/.env.local",
		".git\n.env":             "api/.env.local",
		".git\n!.env\napi":       "",
		"*\n!api/.env.*\n!.none": "api/.env.local",
	} {
		dir := t.TempDir()
		err := os.CopyFS(dir, fstest.MapFS{
			ignoreFile: {Data: []byte(ignore)}, "run": {}, ".env": {}, ".env.example": {}, ".git/HEAD": {},
			"api/.env.local": {}, "node_modules/x/.npmrc": {},
		})
		if err != nil {
			t.Fatal(err)
		}
		root, err := os.OpenRoot(dir)
		if err != nil {
			t.Fatal(err)
		}

		names, err := Folder{Path: dir}.findPrivate(t.Context(), root)
		if got := strings.Join(names, " "); got != want || err != nil {
			t.Errorf("with %q: %q, %v; want %q", ignore, got, err, want)
		}
		_ = root.Close()
	}
}
