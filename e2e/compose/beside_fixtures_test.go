package compose

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

var fixtures = flag.String("fixtures", "", "the folder pkg/e2e/fixtures of a checkout of docker/compose")

var (
	needsMoreRE = regexp.MustCompile(`(?m)^\s*(build|provider|models):`)
	imageRE     = regexp.MustCompile(`(?m)^(\s*image:).*$`)
	serverRE    = regexp.MustCompile(`nginx|sentences`)
	portsRE     = regexp.MustCompile(`(?m)^\s*(ports|container_name):`)
)

// explainedBy has, for each observation of describe.sh, the notes that announce a difference in it.
var explainedBy = map[string]string{
	"state":    `\.(tty|stdin_open|post_start)|count is 0`,
	"output":   `\.(networks|secrets|configs|tty)`,
	"files":    `\.(secrets|configs|volumes)`,
	"resolves": `\.(networks|network_mode|links)`,
	"answers":  `\.ports.*(no fixed port|first port of the range)`,
	"fails":    `\.ports.*502`,
}

// Each fixture behaves as under Compose, or has a note about the difference, or its apply fails.
func TestFixturesOfCompose(t *testing.T) {
	soak.Only(t, soak.Full) // `make soak` would owe it for ever
	if *fixtures == "" {
		t.Skip("it needs -fixtures, which are not a part of this repository")
	}

	j := newJudge(t, 1)
	harness.LoadImage(t, j.engines[0], "shell:1", applets(), `CMD ["sh"]`)
	server := append(applets(), harness.ImageFile("www/index.html", "page"),
		harness.ImageFile("bin/curl", "#!/bin/sh\nexec wget -qO- \"$2\""))
	harness.LoadImage(t, j.engines[0], "server:1", server, "EXPOSE 80",
		`CMD ["sh", "-c", "trap exit TERM; httpd -f -h /www & wait"]`)

	var ports sync.Mutex
	sideBySide(t, chooseFixtures(t), 4, func(t *testing.T, name string) {
		dir := filepath.Join(j.dir, strings.NewReplacer("/", "-", "_", "-").Replace(name))
		if portsRE.Match(copyFixture(t, name, dir)) {
			ports.Lock()
			defer ports.Unlock()
		}

		const script = `. "${STEPS%/*}/describe.sh"`
		want, theirs := j.run(t, "compose", dir, script)
		got, log := j.run(t, "instar", dir, script)
		t.Logf("verdict on %s: %s\n%s\n%s\n%s", name, judgeFixture(t, want, got, log), want, theirs, log)
	})
}

// chooseFixtures returns the folders of 30 files with the name compose.yaml that name an image, and need no builder,
// provider or model: the first ones by the SHA-256 of their paths.
func chooseFixtures(t *testing.T) (names []string) {
	folder, bySum := os.DirFS(*fixtures), map[string]string{}
	harness.FailOn(t, fs.WalkDir(folder, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "compose.yaml" {
			return err
		}
		text, err := fs.ReadFile(folder, path)
		if bytes.Contains(text, []byte("image:")) && !needsMoreRE.Match(text) {
			bySum[fmt.Sprintf("%x", sha256.Sum256([]byte(path)))] = filepath.Dir(path)
		}
		return err
	}))

	const count = 30
	if len(bySum) < count {
		t.Fatalf("%s has only %d such fixtures", *fixtures, len(bySum))
	}
	for _, sum := range slices.Sorted(maps.Keys(bySum))[:count] {
		names = append(names, bySum[sum])
	}
	return names
}

// copyFixture copies a fixture with stand-ins for its images, because the engine reaches no registry. It returns the
// text of all its compose files.
func copyFixture(t *testing.T, name, dir string) (all []byte) {
	harness.FailOn(t, os.CopyFS(dir, os.DirFS(filepath.Join(*fixtures, name))))
	harness.FailOn(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" && filepath.Ext(path) != ".yml" {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}

		all = append(all, text...)
		return os.WriteFile(path, imageRE.ReplaceAllFunc(text, func(line []byte) []byte {
			if serverRE.Match(line) {
				return imageRE.ReplaceAll(line, []byte("$1 127.0.0.1:1/server:1"))
			}
			return imageRE.ReplaceAll(line, []byte("$1 127.0.0.1:1/shell:1"))
		}), 0o644)
	}))
	return all
}

// judgeFixture compares the observations under Compose with those under instar, whose output is log.
func judgeFixture(t *testing.T, want, got, log string) (verdict string) {
	const refused = "starts: no\n"
	switch {
	case want == refused && got == refused:
		return "neither starts it"
	case want == refused:
		if !strings.Contains(log, "will not work as it is:") && !strings.Contains(log, "not converted") {
			t.Error("Compose refuses it, and instar has no note about that")
		}
		return "only instar starts it"
	case got == refused:
		return "the apply fails"
	case want == got:
		return "the same"
	}

	ours, theirs := strings.Split(got, "\n"), strings.Split(want, "\n")
	for _, line := range slices.Concat(theirs, ours) {
		if slices.Contains(ours, line) && slices.Contains(theirs, line) {
			continue
		}

		label, _, _ := strings.Cut(line, ":")
		service, aspect, _ := strings.Cut(label, " ")
		note, canBeNoted := explainedBy[aspect]
		if !canBeNoted || !regexp.MustCompile(`services\.`+regexp.QuoteMeta(service)+`\b.*(`+note+`)`).MatchString(log) {
			t.Errorf("it differs silently (under instar: %t): %s", slices.Contains(ours, line), line)
		}
	}
	return "it differs"
}
