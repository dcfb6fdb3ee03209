package guides

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/load"
)

const newcomerPage = "docs/start/first-service.md"

var namedBlock = regexp.MustCompile("(?s)\n```[a-z]+ ([a-z.]+)\n(.*?\n)```")

// program has the files of a program on the page, by name.
type program map[string]string

// newcomerProgram reads the program in the section of a language.
func newcomerProgram(t *testing.T, language string) program {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(harness.Built.Repository, newcomerPage))
	harness.FailOn(t, err)
	_, section, _ := strings.Cut(string(data), "\n### "+language+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	p := program{}
	for _, block := range namedBlock.FindAllStringSubmatch(section, -1) {
		p[block[1]] = block[2]
	}
	if len(p) == 0 {
		t.Fatalf("%s has no program in %s", newcomerPage, language)
	}
	return p
}

// write writes the program into a folder, with another greeting.
func (p program) write(t *testing.T, dir, greeting string) {
	t.Helper()
	for name, content := range p {
		changed := strings.ReplaceAll(content, "good morning", greeting)
		harness.FailOn(t, os.WriteFile(filepath.Join(dir, name), []byte(changed), 0o644)) //nolint:gosec // like an editor
	}
}

// TestNewcomer follows docs/start/first-service.md with each of its programs, in an empty folder. The commands print
// the output on the page, and all requests get one of the two greetings.
func TestNewcomer(t *testing.T) {
	t.Parallel()
	for _, language := range []string{"Python", "Node.js", "Go"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			p, c := newcomerProgram(t, language), harness.NewCluster(t)
			dir := filepath.Join(c.Dir, "shop")
			harness.FailOn(t, os.Mkdir(dir, 0o755)) //nolint:gosec // like mkdir
			bash := exec.Command("bash")
			bash.Dir, bash.Env = dir, append(c.Node.Environment(), "PATH="+harness.Built.Bin+":"+os.Getenv("PATH"),
				"CGO_ENABLED=0", "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath") // as for the tested binaries, to use the build cache
			n := newcomer{
				harness.StartShell(t, bash),
				strings.NewReplacer("127.0.0.1:8080", c.Listen, "instar init", "instar init -listen "+c.Listen),
			}
			var build []harness.Step
			if language == "Go" {
				build = harness.StepsOf(t, newcomerPage, "The program")
			}

			p.write(t, dir, "good morning")
			n.follow(build)
			n.follow(harness.StepsOf(t, newcomerPage, "The declaration"))
			users := greeted(t, c.Listen)
			p.write(t, dir, "good evening")
			n.follow(build[max(0, len(build)-1):]) // without go mod init
			n.follow(harness.StepsOf(t, newcomerPage, "The next version"))
			result := users.Stop()
			for _, line := range result.Failures(10) {
				t.Errorf("failed: %s", line)
			}
			if len(result.Records) < 100 {
				t.Errorf("%d requests only", len(result.Records))
			}
		})
	}
}

// newcomer runs the commands of a page.
type newcomer struct {
	*harness.Shell
	here *strings.Replacer
}

func (n newcomer) follow(steps []harness.Step) {
	n.Helper()
	for _, s := range steps {
		status, out := n.Type(n.here.Replace(s.Command))
		if status != "0" {
			n.Fatalf("$ %s\nexit status %s\n%s", s.Command, status, out)
		}
		if !s.Pattern().MatchString(out) {
			n.Errorf("$ %s\nprinted\n%s\nthe page promises\n%s", s.Command, out, strings.Join(s.Output, "\n"))
		}
	}
}

// greeted sends requests until the returned run is stopped.
func greeted(t *testing.T, listen string) *load.Run {
	t.Helper()
	greeting := func(e load.Exchange) error {
		if !bytes.Equal(e.Body, []byte("good morning\n")) && !bytes.Equal(e.Body, []byte("good evening\n")) {
			return fmt.Errorf("not a greeting: %.80q", e.Body)
		}
		return nil
	}
	users, err := load.Start(t.Context(), load.Config{Target: listen, Timeout: harness.Patience, Streams: []load.Stream{
		{Kind: load.KeepAlive, Rate: 20, Users: 4, Path: "/", Check: greeting},
		{Kind: load.Fresh, Rate: 20, Path: "/", Check: greeting},
	}})
	harness.FailOn(t, err)
	t.Cleanup(func() { users.Stop() })
	return users
}
