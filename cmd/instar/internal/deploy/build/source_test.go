package build

import (
	"os/exec"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestInputsChangeWithWhatTheBuilderGets(t *testing.T) {
	const project = `mkdir -p src logs; echo FROM scratch >Dockerfile; echo 1 >src/app; ln -s src link
		printf '\357\273\277logs\r\n!logs/keep\r\n' >.dockerignore
`
	inputs := func(script string, change func(*Job)) core.Digest {
		j := &Job{Build: core.Build{Context: t.TempDir()}}
		shell := exec.CommandContext(t.Context(), "sh", "-ec", project+script)
		shell.Dir = j.Context
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if change != nil {
			change(j)
		}
		return j.Describe(t.Context()).Inputs
	}

	first := inputs("", nil)
	for _, c := range []struct {
		script string
		change func(*Job)
		want   string
	}{
		{"touch -d 2001-01-01 src/app; chmod g+w src/app; echo >logs/today", nil, "the same"},
		{"echo 2 >src/app", nil, "others"},
		{"mv src/app src/main", nil, "others"},
		{"chmod +x src/app", nil, "others"},
		{"ln -sfn logs link", nil, "others"},
		{"echo >logs/keep", nil, "others"},
		{"", func(j *Job) { j.Args = map[string]string{"A": "1"} }, "others"},
		{"", func(j *Job) { j.Target = "test" }, "others"},
		{"", func(j *Job) { j.Architecture = "arm64" }, "others"},
		{"touch Dockerfile.dockerignore", nil, "unknown"},
		{"", func(j *Job) { j.Args = map[string]string{"NPM_TOKEN": "1"} }, "unknown"},
		{"", func(j *Job) { j.Secrets = []core.BuildSecret{{ID: "a", File: j.Context + "/src/app"}} }, "unknown"},
		{"", func(j *Job) { j.Varies = true }, "unknown"},
	} {
		got := map[core.Digest]string{first: "the same", "": "unknown"}[inputs(c.script, c.change)]
		if got == "" {
			got = "others"
		}
		if got != c.want {
			t.Errorf("after %q, the inputs are %s, want %s", c.script, got, c.want)
		}
	}
}

func TestBuildKnowsItsBases(t *testing.T) {
	for text, want := range map[string]bool{
		"FROM base":                             true,
		"from --platform=x base:latest AS b":    true,
		"FROM scratch\nCOPY --from=base /a /a":  true,
		"ARG IMAGE=base\nFROM $IMAGE":           true,
		"FROM base:2":                           false,
		"FROM database\nRUN echo based on base": false,
	} {
		if got := (&Job{Build: core.Build{Inline: text}}).Uses("base"); got != want {
			t.Errorf("%q uses base: %t", text, got)
		}
	}
}
