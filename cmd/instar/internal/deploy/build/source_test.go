package build

import (
	"cmp"
	"os/exec"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/dockerfile"
)

const project = `umask 022; mkdir -p src logs; echo 1 >src/app; echo 1 >README; ln -s src link
	printf '\357\273\277logs\r\n!logs/keep\r\n' >.dockerignore
	commit() { git init -q; git add .; git -c user.name=Ann -c user.email=ann@example.com commit -qm "$1"; }
`

// checkout returns the job of a new folder, in which a script has run.
func checkout(t *testing.T, instructions, script string) *Job {
	j := &Job{Build: core.Build{Context: t.TempDir()}, Architecture: "amd64"}
	shell := exec.CommandContext(t.Context(), "sh", "-ec", project+`printf '%s\n' "$0" >Dockerfile;`+script,
		"FROM base\n"+instructions)
	shell.Dir = j.Context
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return j
}

func inputsOf(t *testing.T, j *Job, base Base) core.Digest {
	base.Digest = cmp.Or(base.Digest, "first")
	built, _ := j.Describe(t.Context(), nil, func(dockerfile.Image) (Base, error) { return base, nil })
	return built.Inputs
}

func TestInputsChangeWithTheFilesThatTheBuildReads(t *testing.T) {
	const all, editApp, editReadme = "COPY . /", "echo 2 >src/app", "echo 2 >README"
	for _, c := range []struct {
		instructions      string
		base              Base
		harmless, release string
	}{
		{all, Base{}, "touch -d 2001-01-01 src/app; chmod g+w src/app; chmod g+s src", editApp},
		{all, Base{}, "echo >logs/today", "echo >logs/keep"},
		{all, Base{}, "chmod 700 logs", "echo >logs/keep"},
		{all, Base{}, "", "mv src/app src/main"},
		{all, Base{}, "", "chmod +x src/app"},
		{all, Base{}, "", "ln -sfn logs link"},
		{all, Base{}, "", "commit first"},
		{"COPY src /", Base{}, editReadme + "; commit first", "mkdir src/empty"},
		{"COPY src /", Base{}, "echo '# a comment' >>Dockerfile", "echo USER web >>Dockerfile"},
		{"COPY src /", Base{}, "echo src/x >Dockerfile.dockerignore; touch src/x", "echo src/app >>.dockerignore"},
		{"COPY ../s?c/./a* /", Base{}, "touch src/other", "touch src/another"},
		{"COPY --parents src/**/x /", Base{}, editReadme, "mkdir -p src/a/b; touch src/a/b/x"},
		{"COPY link /", Base{}, "", editApp},
		{"COPY link/app /", Base{}, "", editApp},
		{"RUN --mount=source=src,target=/s make", Base{}, editReadme, editApp},
		{"", Base{hasTriggers: true}, "", editApp},
		{"COPY ${DIR:-src} /", Base{variables: []string{"PATH"}}, editReadme, editApp},
		{"ENV A=${DIR:-src}\nCOPY $A /", Base{variables: []string{"DIR"}}, "", editReadme},
	} {
		after := func(script string) core.Digest { return inputsOf(t, checkout(t, c.instructions, script), c.base) }
		first := after("")
		if first == "" || after(c.harmless) != first {
			t.Errorf("%q: %q changes the inputs", c.instructions, c.harmless)
		}
		if got := after(c.release); got == first || got == "" {
			t.Errorf("%q: after %q, the inputs are %q", c.instructions, c.release, got)
		}
	}
}

func TestInputsChangeWithTheSettings(t *testing.T) {
	j := checkout(t, "ARG A NPM_TOKEN\nCOPY src /", "")
	first := inputsOf(t, j, Base{})
	if inputsOf(t, j, Base{Digest: "second"}) == first {
		t.Error("another base image has the same inputs")
	}

	for i, c := range []struct {
		change func(*Job)
		want   string
	}{
		{func(j *Job) { j.Args = map[string]string{"HTTP_PROXY": "1"} }, "the same"},
		{func(j *Job) { j.Flags = []string{"--ssh=a=/home/ann/key", "--tag=a:1", "--pull=true"} }, "the same"},
		{func(j *Job) { j.Args = map[string]string{"A": "1"} }, "others"},
		{func(j *Job) { j.Args = map[string]string{"NPM_TOKEN": "1"} }, "others"},
		{func(j *Job) { j.Architecture = "arm64" }, "others"},
		{func(j *Job) { j.Flags = []string{"--label=a=b"} }, "others"},
		{func(j *Job) { j.Flags = []string{"--build-context=base=docker-image://other"} }, "others"},
		{func(j *Job) { j.Flags = []string{"--build-context=more=" + j.Context} }, "others"},
		{func(j *Job) { j.Flags = []string{"--build-context=more=https://example.com/a.git"} }, "unknown"},
		{func(j *Job) { j.Flags = []string{"--no-cache=true"} }, "unknown"},
		{func(j *Job) { j.Inline = "FROM base\nADD https://example.com/a /" }, "unknown"},
	} {
		changed := *j
		c.change(&changed)
		got := map[core.Digest]string{first: "the same", "": "unknown"}[inputsOf(t, &changed, Base{})]
		if cmp.Or(got, "others") != c.want {
			t.Errorf("row %d: the inputs are %s, want %s", i, cmp.Or(got, "others"), c.want)
		}
	}
}

// Revisions have these digests. With others, an upgrade of the client would release every built service.
func TestRecordedInputsStayValid(t *testing.T) {
	j := checkout(t, "ARG A\nCOPY . /", "rm link")
	j.Args = map[string]string{"A": "1"}
	image := &description{}
	image.RootFS.Layers, image.Config.Env = []string{"sha256:1"}, []string{"PATH=/bin"}

	const current = "sha256:3c16b2472f724a6590299d71c1b0d5328019e33405d3db6785e5e8cc865e0f51"
	if got := inputsOf(t, j, (&Engine{}).baseOf(image)); got != current {
		t.Errorf("the inputs are %s", got)
	}
	const earlier = "sha256:8d07b95de2246357c736e3a02cc040fa35c528166fe5b462138e7730e66da5be"
	if got, err := j.EarlierInputs(t.Context(), ""); got != earlier {
		t.Errorf("the inputs of an earlier client are %s: %v", got, err)
	}
}

func TestCopiedPrivateFilesAreNamed(t *testing.T) {
	const files = "mkdir .git .ssh node_modules; touch .env .env.example .ssh/a .ssh/b src/tls.key node_modules/.npmrc;"
	for _, c := range []struct{ instructions, script, want string }{
		{"COPY . /app", "rm .dockerignore", ".env, .git, .ssh, src/tls.key"},
		{"COPY . /app", `printf '.git\n!.env\nsrc' >.dockerignore`, ".ssh"},
		{"ADD src /app\nFROM base\nCOPY --from=0 /app /app", "", "src/tls.key"},
		{"COPY README /\nRUN --mount=target=/src make", "", ""},
	} {
		warning := checkout(t, c.instructions, files+c.script).PrivateWarning(t.Context(), nil)
		if got, _, _ := strings.Cut(strings.TrimPrefix(warning, "the Dockerfile copies "), ", which"); got != c.want {
			t.Errorf("%q after %q: %q, want %q", c.instructions, c.script, got, c.want)
		}
	}
}

func TestBuildKnowsItsBases(t *testing.T) {
	for text, want := range map[string]bool{
		"FROM base":                             true,
		"from --platform=x base:latest AS b":    true,
		"FROM scratch\nCOPY --from=base /a /a":  true,
		"ARG IMAGE=base\nFROM $IMAGE":           true,
		"ARG V=latest\nFROM library/base:$V":    true,
		"FROM base:2":                           false,
		"FROM database\nRUN echo based on base": false,
	} {
		if got := (&Job{Build: core.Build{Inline: text}}).Uses("base"); got != want {
			t.Errorf("%q uses base: %t", text, got)
		}
	}
}

func TestPermissionsOfAnIgnoredParentAreAnInput(t *testing.T) {
	after := func(script string) core.Digest {
		return inputsOf(t, checkout(t, "COPY . /", "echo >logs/keep; "+script), Base{})
	}
	if usual := after(""); after("chmod g+ws logs") != usual || after("chmod 700 logs") == usual {
		t.Error("want other inputs only after chmod 700")
	}
}
