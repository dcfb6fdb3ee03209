package build

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// historyProject has files of one size. Each edit ends with one date for all of them.
const historyProject = `mkdir -p src/sub logs/old docs
for file in src/main src/a.txt src/sub/b.txt logs/keep logs/old/keep docs/c.txt; do echo 0 >$file; done
ln -s a.txt src/link; ln -s docs current; tar -cf pack.tar docs/c.txt`

var (
	historyCopies = []string{
		"COPY . /app/",
		"COPY src /app/src\nCOPY logs /app/logs",
		"COPY src/m* src/*.txt /app/\nADD pack.tar /app/",
		"COPY current /app/\nCOPY src/main /app/",
	}
	historyIgnores = []string{
		"", "logs/*\n!logs/keep", "logs\n!logs/keep\n!logs/old/keep", "**/b.txt\nlogs/old\n!**/keep",
		"*\n!src\n!logs/*/keep\n!logs/keep\n!pack.tar\n!current\n!docs/c.txt\nsrc/sub",
	}
	historyFiles = strings.Fields("src/main src/a.txt src/sub/b.txt logs/keep logs/old/keep docs/c.txt")
	historyDirs  = strings.Fields(". src src/sub logs logs/old docs")

	// historyEdits are scripts. $f and $g are files, $d is a folder, and $n is a digit.
	historyEdits = []string{
		`echo $n >$f`,
		`mv $f swap; [ $f = $g ] || mv $g $f; mv swap $g`,
		`cp -p $f new; mv new $f`,
		`chmod $(echo 644 755 600 4755 | cut -d ' ' -f $((n + 1))) $f`,
		`chmod $(echo 755 700 750 1755 | cut -d ' ' -f $((n + 1))) $d`,
		`chown $n:$n $d`,
		`setcap cap_net_bind_service+p $f`,
		`rmdir $d/empty || mkdir $d/empty`,
		`rm $d/extra.txt || echo $n >$d/extra.txt`,
		`ln -sfn $n.txt src/link`,
		`tar -cf pack.tar $f`,
	}
)

// history is a project that is edited, and built after each edit.
type history struct {
	*testing.T
	engine *Engine
	job    Job
	images map[core.Digest]string // the content of the image, by the inputs
}

// Plain `docker build --no-cache` is the judge: equal inputs must mean an equal image, and instar's own build with its
// cache must make that image.
func TestInputsAreWhatTheImageHas(t *testing.T) {
	soak.Only(t)
	need.Program(t, "setcap")
	for seed, builder := range []string{"old", "BuildKit", "buildx"} {
		t.Run(builder, func(t *testing.T) {
			engine, random := startBuilder(t, builder), rand.New(rand.NewPCG(uint64(seed), 3))
			for i, copies := range historyCopies {
				h := &history{T: t, engine: engine, images: map[core.Digest]string{}}
				h.job = Job{Build: core.Build{Context: t.TempDir()}, Tag: "history"}
				h.edit(historyProject + "; printf 'FROM scratch\n" + copies + "\n' >Dockerfile")
				h.ignore(historyIgnores[(i+seed)%len(historyIgnores)])
				h.run(random)

				if i == 0 { // the random edits seldom meet these
					h.ignore("logs\n!logs/old/keep")
					for _, script := range []string{"chmod 711 logs", "chmod 711 logs/old", "setcap cap_kill+p src/main"} {
						h.edit(script)
						h.compare()
					}
				}
			}
		})
	}
}

// startBuilder starts an engine, and lets the command docker use it.
func startBuilder(t *testing.T, builder string) *Engine {
	start, env := dockertest.Start, []string{"DOCKER_CONFIG=" + t.TempDir(), "PATH=/usr/bin:" + os.Getenv("PATH")}
	if builder == "buildx" {
		var err error
		start = dockertest.StartNewest
		env, err = dockertest.NewestClient(t.TempDir())
		dockertest.Need(t, err)
	}

	started, err := start(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() {
		if err := started.Stop(); err != nil {
			t.Error(err)
		}
	})
	for _, variable := range append(env, "DOCKER_CONTEXT=", "DOCKER_HOST="+started.Endpoint) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	t.Setenv("DOCKER_BUILDKIT", fmt.Sprint(builder != "old"))

	engine, err := FindEngine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return engine
}

func (h *history) ignore(patterns string) {
	h.edit("echo '" + patterns + "' >.dockerignore")
	h.compare()
}

func (h *history) run(random *rand.Rand) {
	one := func(of []string) string { return of[random.IntN(len(of))] }
	for _, n := range random.Perm(len(historyEdits))[:8] {
		h.edit(fmt.Sprintf("f=%s g=%s d=%s n=%d; %s",
			one(historyFiles), one(historyFiles), one(historyDirs), random.IntN(4), historyEdits[n]))
		h.compare()
	}
}

func (h *history) shell(script string, args ...string) []byte {
	h.Helper()
	var complaints bytes.Buffer
	cmd := exec.CommandContext(h.Context(), "sh", append([]string{"-ec", "umask 022; " + script, "sh"}, args...)...)
	cmd.Dir, cmd.Stderr = h.job.Context, &complaints
	out, err := cmd.Output()
	if err != nil {
		h.Fatalf("%s: %v\n%s", script, err, &complaints)
	}
	return out
}

func (h *history) edit(script string) {
	h.Logf("%q", script)
	h.shell("PATH=$PATH:/usr/sbin; " + script + "; find . -exec touch -h -d 2020-01-01 {} +")
}

func (h *history) inputs() core.Digest {
	built, err := h.job.Describe(h.Context(), h.engine, nil)
	if err != nil {
		h.Fatal(err)
	}
	return built.Inputs
}

func (h *history) compare() {
	// Under its old name, BuildKit would not read the context again, not even with --no-cache.
	fresh := filepath.Join(h.TempDir(), fmt.Sprint("context", rand.Uint64()))
	h.shell(`cp -a . "$1"; docker build -q --no-cache -t judge "$1"`, fresh)
	want, inputs := h.content("judge"), h.inputs()

	if earlier, isKnown := h.images[inputs]; isKnown {
		if earlier != want {
			h.Errorf("the inputs are as before, and the image is not:\n%s", difference(earlier, want))
		}
		h.images[inputs] = want
		return
	}
	h.images[inputs] = want

	if _, err := h.engine.Build(h.Context(), &h.job, inputs, func(string) {}); err != nil {
		h.Fatal(err)
	}
	if got := h.content(h.job.Tag); got != want {
		h.Errorf("instar has built another image than the judge:\n%s", difference(got, want))
	}
}

// content describes each file of an image in a line, without its date.
func (h *history) content(image string) string {
	exported := h.shell(`id=$(docker create --network none "$1" none); docker export $id; docker rm $id >&2`, image)
	var lines []string
	for archive := tar.NewReader(bytes.NewReader(exported)); ; {
		file, err := archive.Next()
		if errors.Is(err, io.EOF) {
			slices.Sort(lines)
			return strings.Join(lines, "\n")
		}
		if err != nil {
			h.Fatal(err)
		}

		data, _ := io.ReadAll(archive) // Next reports a damaged archive
		if strings.HasPrefix(file.Name, "app") {
			lines = append(lines, fmt.Sprintf("%s %s %d:%d %s %s %x", file.Name, file.FileInfo().Mode(), file.Uid, file.Gid,
				file.Linkname, core.DigestBytes(data)[:15], file.PAXRecords["SCHILY.xattr.security.capability"]))
		}
	}
}

func difference(before, after string) (text string) {
	for _, side := range [][3]string{{"- ", before, after}, {"+ ", after, before}} {
		for line := range strings.SplitSeq(side[1], "\n") {
			if !slices.Contains(strings.Split(side[2], "\n"), line) {
				text += side[0] + line + "\n"
			}
		}
	}
	return text
}
