package credential_test

import (
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/compute/docker/credential"
)

func TestFor(t *testing.T) {
	t.Parallel()
	alice := credential.Credential{Username: "alice", Password: "se:cret"} // "alice:se:cret" is YWxpY2U6c2U6Y3JldA==
	const team = `"quay.io": {"identitytoken": "all"}, "quay.io/team-b": {"identitytoken": "b"}, ` +
		`"quay.io/team-b/web": {"identitytoken": "web"}`
	for _, test := range []struct {
		config, name string
		want         credential.Credential
		wrong        string // part of the error
	}{
		{
			`{"auths": {"registry.example:5000": {"auth": "YWxpY2U6c2U6Y3JldA=="}}}`,
			"registry.example:5000/team/web", alice, "",
		},
		{
			`{"auths": {"https://registry.example/v2/": {"auth": "YWxpY2U6c2U6Y3JldA=="}}}`,
			"registry.example/team/web", alice, "",
		},
		{`{"auths": {"https://index.docker.io/v1/": {"auth": "YWxpY2U6c2U6Y3JldA=="}}}`, "docker.io/library/web", alice, ""},
		{`{"auths": {"docker.io": {"username": "alice", "password": "se:cret"}}}`, "docker.io/library/web", alice, ""},
		{
			`{"auths": {"registry.example": {"identitytoken": "t"}}}`, "registry.example/team/web",
			credential.Credential{Token: "t"},
			"",
		},
		{
			`{"auths": {"registry.example": {"auth": "YWxpY2U6c2U6Y3JldA=="}}}`, "registry.example:5000/team/web",
			credential.Credential{},
			"",
		},
		{
			`{"auths": {"registry.example": {"auth": "YWxpY2U6c2U6Y3JldA=="}}}`, "evil.registry.example/team/web",
			credential.Credential{},
			"",
		},
		// The entries that `docker login` writes for Docker Hub since version 28.0.
		{
			`{"auths": {"https://index.docker.io/v1/access-token": {"identitytoken": "access"},
				"https://index.docker.io/v1/refresh-token": {"identitytoken": "refresh"},
				"https://index.docker.io/v1/": {"auth": "YWxpY2U6c2U6Y3JldA=="}}}`,
			"docker.io/library/web", alice, "",
		},
		{`{"auths": {` + team + `}}`, "quay.io/team-b/web", credential.Credential{Token: "web"}, ""},
		{`{"auths": {` + team + `}}`, "quay.io/team-b/api", credential.Credential{Token: "b"}, ""},
		{`{"auths": {` + team + `}}`, "quay.io/team-bc/web", credential.Credential{Token: "all"}, ""},
		{`{"auths": {"quay.io/team-b": {"identitytoken": "b"}}}`, "quay.io/team-a/web", credential.Credential{}, ""},
		{
			`{"auths": {"docker.io/team": {"identitytoken": "team"}, "docker.io": {"identitytoken": "all"}}}`,
			"docker.io/team/web",
			credential.Credential{Token: "team"},
			"",
		},
		{
			`{"auths": {"registry.example/v1/": {"identitytoken": "old"}}}`, "registry.example/web",
			credential.Credential{Token: "old"},
			"",
		},
		{`{}`, "registry.example/team/web", credential.Credential{}, ""},
		{
			`{"auths": {"registry.example": {"auth": "not base64"}}}`, "registry.example/team/web",
			credential.Credential{},
			"auths",
		},
		{
			`{"credHelpers": {"registry.example": "../../bin/sh"}}`, "registry.example/team/web",
			credential.Credential{},
			"not a valid name of a credential helper",
		},
		{`{"auths": "se:cret"`, "registry.example/web", credential.Credential{}, "not a valid config.json"},
	} {
		file := filepath.Join(t.TempDir(), "config.json")
		if err := os.WriteFile(file, []byte(test.config), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := credential.File{Path: file}.For(t.Context(), test.name)
		if got != test.want {
			t.Errorf("%s for %s: %+v, want %+v", test.config, test.name, got, test.want)
		}
		if (err != nil) != (test.wrong != "") ||
			err != nil && (!strings.Contains(err.Error(), test.wrong) || strings.Contains(err.Error(), "se:cret")) {
			t.Errorf("%s for %s: error %v, want one with %q and nothing of a secret", test.config, test.name, err, test.wrong)
		}
	}
}

// TestHelperEnvironment checks the environment of a credential helper. It must have the declared variables, none of
// this process, and always HOME.
func TestHelperEnvironment(t *testing.T) {
	dir := t.TempDir()
	helper := "#!/bin/sh\nread registry\necho \"{\\\"Username\\\": \\\"$AWS_PROFILE\\\", \\\"Secret\\\": " +
		"\\\"$registry$UNDECLARED in $HOME\\\"}\"\n"
	if err := os.WriteFile(filepath.Join(dir, "docker-credential-cloud"), []byte(helper), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("AWS_PROFILE", "of the process")
	t.Setenv("UNDECLARED", "!")
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", "") // which has it back after the test
	if err := os.Unsetenv("HOME"); err != nil {
		t.Fatal(err)
	}
	file := credential.File{
		Path: filepath.Join(dir, "config.json"), Environment: map[string]string{"AWS_PROFILE": "deploy"},
	}
	if err := os.WriteFile(file.Path, []byte(`{"credsStore": "cloud"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := file.For(t.Context(), "registry.example/team/web")
	if want := (credential.Credential{Username: "deploy", Password: "registry.example in " + me.HomeDir}); err != nil ||
		got != want {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}
