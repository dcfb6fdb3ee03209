package spec_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

func TestSourceDiagnostics(t *testing.T) {
	const url = "url = \"https://git.example.com/a/b\"\n"
	for body, want := range map[string]string{
		`url = "/srv/infra.git"`:                  "must have the form",
		`url = "file:///srv/infra.git"`:           "must have the form",
		`url = "https://token@git.example.com/a"`: "cannot contain credentials",
		`url = "http://git.example.com/a"`:        "No encryption",
		`url = "git@git.example.com:a/b.git"`:     "Missing credentials",
		url + `path = "../x"`:                     "outside the repository",
		url + `branch = "release/*"`:              "Invalid branch",
		url + `interval = "1ms"`:                  "from 1s to 24h",
		url + `signed_by = []`:                    "Empty list",
		url + `services = []`:                     "Empty list",
		url + `services = ["*-a"]`:                "Invalid name",
		url + `credentials = "ghp_Abc"`:           "name of a secret",
		url + `signed_by = ["PRIVATE KEY"]`:       "Private key",
		url + `ca = "ca.pem"`:                     "Invalid certificate",
		url + `forge "hub" {}`:                    "Unknown forge",
		url + `forge "github" {}`:                 "Missing token",
	} {
		files, _ := spec.LoadRepository(commitFiles{"a.hcl": "source \"git\" \"prod\" {\n" + body + "\n}"}, ".")
		if _, diags := files.GitSources(spec.Options{}); len(diags) == 0 || diags[0].Subject == nil ||
			!strings.Contains(diags.Error(), want) {
			t.Errorf("%s: %v, want %q", body, diags, want)
		}
	}
}

func TestForgeDefaults(t *testing.T) {
	for url, want := range map[string]core.ForgeSpec{
		"https://github.com/a/b.git/": {Kind: "github", API: "https://api.github.com", Repository: "a/b"},
		"git@github.com:a/b.git":      {Kind: "github", API: "https://api.github.com", Repository: "a/b"},
		"acme@acme.ghe.com:a/b.git":   {Kind: "github", API: "https://api.acme.ghe.com", Repository: "a/b"},
		"https://git.example.com:3000/a/b": {
			Kind: "gitea", API: "https://git.example.com:3000/api/v1", Repository: "a/b",
		},
		"https://example.com/git/a/b.git": {Kind: "gitea", API: "https://example.com/git/api/v1", Repository: "a/b"},
		"https://example.com/gitlab/a/b/c.git": {
			Kind: "gitlab", API: "https://example.com/gitlab/api/v4", Repository: "a/b/c",
		},
		"ssh://git@git.example.com:2222/a/b/c.git": {
			Kind: "gitlab", API: "https://git.example.com/api/v4", Repository: "a/b/c",
		},
	} {
		want.Token = "token"
		s := core.SourceSpec{URL: url, Credentials: "key", Forge: &core.ForgeSpec{Kind: want.Kind, Token: "token"}}
		if strings.Contains(url, "@") {
			s.HostKeys = []string{"key"}
		}
		if strings.Contains(url, "/gitlab/") {
			s.Forge.API = want.API
		}
		if d, err := spec.AdmitSource(core.DeclaredSource{Name: "prod", Spec: s}); err != nil || *d.Spec.Forge != want {
			t.Errorf("%s: %+v, %v", url, d.Spec.Forge, err)
		}
	}
}

// Text of users cannot leave the code block, and a long plan fits into a comment.
func TestMarkdownKeepsText(t *testing.T) {
	const value = "\n```\n/merge\r```\r@all <img>"
	plan := &core.Plan{
		Services: []core.ServicePlan{
			{Service: "web", Action: core.ActionUpdate, Diff: slices.Repeat([]core.Diff{{Path: value, New: value}}, 5000)},
		},
	}
	for _, got := range []string{spec.PlanMarkdown(plan, nil), spec.ErrorMarkdown(strings.Repeat(value, 5000))} {
		if strings.Count(got, "\n```") != 2 || strings.Contains(got, "\n/") || strings.Contains(got, "\r") ||
			len(got) > 62000 || !strings.Contains(got, "more lines") {
			t.Errorf("%d bytes: %.300q", len(got), got)
		}
	}
}
