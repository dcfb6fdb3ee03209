package secretsource

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/instarhq/instar/core"
)

func write(t *testing.T, name, text string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	return path
}

func wants(t *testing.T, s core.SecretSource, want string) {
	t.Helper()
	if got, err := Read(t.Context(), &s); err != nil || string(got) != want {
		t.Errorf("%+v: %q, %v, want %q", s, got, err, want)
	}
}

func refuses(t *testing.T, s core.SecretSource, why string) {
	t.Helper()
	if got, err := Read(t.Context(), &s); err == nil || !strings.Contains(err.Error(), why) ||
		strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%+v: %q, %v, want %q", s, got, err, why)
	}
}

// Text removes the newline of programs and the byte order mark of editors, but changes nothing else.
func TestText(t *testing.T) {
	for value, want := range map[string]string{
		"hunter2": "hunter2", "hunter2\n": "hunter2", "hunter2\r\n": "hunter2", "hunter2\n\n": "hunter2\n\n",
		"\x20x \n": " x ",
		"a\nb\n":   "a\nb\n", "a\r\nb\r\n": "a\r\nb\r\n", "\n": "\n", "": "", "\x00\xff\n": "\x00\xff\n",
		"a\x00\n":         "a\x00\n",
		"\x9c\x13\xe7k\n": "\x9c\x13\xe7k\n", "p\xe4ss\n": "p\xe4ss", // a binary key, and Latin-1
		"\xEF\xBB\xBFhunter2\n": "hunter2", "\xFF\xFEh\x00i\x00\r\x00\n\x00": "hi", // PowerShell writes UTF-16
	} {
		if got, _ := Text([]byte(value)); string(got) != want {
			t.Errorf("%q is read as %q, want %q", value, got, want)
		}
	}
}

func TestAgeFiles(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv(envKey, "")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(envFile, write(t, "keys.txt", "# created by age-keygen\r\n"+identity.String()+"\r\n", 0o600))
	encrypt := func(armored bool) string {
		var out bytes.Buffer
		text := armor.NewWriter(&out)
		w, err := age.Encrypt(text, identity.Recipient())
		if !armored {
			out.Reset()
			w, err = age.Encrypt(&out, identity.Recipient())
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte("hunter2\n")); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if armored {
			if err := text.Close(); err != nil {
				t.Fatal(err)
			}
		}
		return out.String()
	}
	wants(t, core.SecretSource{Kind: core.SecretFromAge, Path: write(t, "db.age", encrypt(false), 0o600)}, "hunter2")
	armored := encrypt(true)
	wants(t, core.SecretSource{Kind: core.SecretFromAge, Path: write(t, "db.age", armored, 0o600)}, "hunter2")
	wants(t, core.SecretSource{
		Kind: core.SecretFromAge, Path: write(t, "db.age", strings.ReplaceAll(armored, "\n", "\r\n"), 0o600),
	}, "hunter2")
	wants(t, core.SecretSource{
		Kind: core.SecretFromAge,
		Path: write(t, "db.age", "\xFF\xFE"+strings.Join(strings.Split(armored, ""), "\x00")+"\x00", 0o600),
	}, "hunter2")
	refuses(t, core.SecretSource{Kind: core.SecretFromAge, Path: write(t, "db.age", "hunter2\n", 0o600)},
		"not encrypted with age")
	other, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv(envKey, other.String())
	wants(t, core.SecretSource{Kind: core.SecretFromAge, Path: write(t, "db.age", armored, 0o600)}, "hunter2")
	t.Setenv(envFile, "")
	refuses(t, core.SecretSource{Kind: core.SecretFromAge, Path: write(t, "db.age", armored, 0o600)}, "did not match")
	refuses(t, core.SecretSource{Kind: core.SecretFromFile, Path: t.TempDir()}, "not a regular file")
}

func TestParseIdentities(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key := identity.String()
	for _, text := range []string{
		"  " + key + " \r\n", "# recovery key " + key, `{"key":"` + key + `"}`, strings.ToLower(key),
	} {
		if got, err := ParseIdentities([]byte(text)); err != nil || len(got) != 1 ||
			got[0].(*age.X25519Identity).String() != key {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		key[:len(key)-1]: "incomplete", identity.Recipient().String(): "no key begins",
	} {
		if _, err := ParseIdentities([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A script replaces the program sops, and checks its arguments.
func TestSops(t *testing.T) {
	program := write(t, "sops", `#!/bin/sh
case "$*" in
'--decrypt --extract ["db"]["password"] x.yaml' | '--decrypt --extract ["tls.key"][0] x.yaml') printf hunter2 ;;
'--decrypt x.txt') echo hunter2 ;;
*) echo no such path >&2; exit 1 ;;
esac
`, 0o700)
	t.Setenv("PATH", filepath.Dir(program)+":"+os.Getenv("PATH"))
	wants(t, core.SecretSource{Kind: core.SecretFromSops, Path: "x.yaml", Field: "db.password"}, "hunter2")
	wants(t, core.SecretSource{Kind: core.SecretFromSops, Path: "x.yaml", Field: `["tls.key"][0]`}, "hunter2")
	wants(t, core.SecretSource{Kind: core.SecretFromSops, Path: "x.txt"}, "hunter2")
	refuses(t, core.SecretSource{Kind: core.SecretFromSops, Path: "x.yaml", Field: "db"}, "no such path")
	t.Setenv("PATH", t.TempDir())
	refuses(t, core.SecretSource{Kind: core.SecretFromSops, Path: "x.yaml", Field: "db"}, "not installed")
}

// The server answers like both versions of the key-value engine. The policy for team/kv allows only its data, as usual.
func TestVault(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answers := map[string]string{
			"/v1/secret/data/web": `{"data":{"data":{"password":"hunter2","port":5432},` +
				`"metadata":{"version":3}}}`,
			"/v1/sys/internal/ui/mounts/team/kv/web": `{"data":{"path":"team/kv/","options":{"version":"2"}}}`,
			"/v1/team/kv/data/web":                   `{"data":{"data":{"password":"hunter2"},"metadata":{"version":1}}}`,
			"/v1/old/web":                            `{"data":{"password":"hunter2","data":"x"}}`,
		}
		switch answer := answers[r.URL.Path]; {
		case r.Header.Get("X-Vault-Token") != "t", r.URL.Path == "/v1/team/kv/web":
			w.WriteHeader(http.StatusForbidden)
		case strings.Contains(r.URL.Path, "sealed"):
			http.Error(w, `{"errors":["Vault is sealed"]}`, http.StatusServiceUnavailable)
		case answer == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			_, _ = w.Write([]byte(answer))
		}
	}))
	defer server.Close()
	t.Setenv("VAULT_ADDR", server.URL)
	t.Setenv("VAULT_TOKEN", "t")
	for _, path := range []string{"secret/data/web", "secret/web", "/old/web", "team/kv/web"} {
		wants(t, core.SecretSource{Kind: core.SecretFromVault, Path: path, Field: "password"}, "hunter2")
	}
	wants(t, core.SecretSource{Kind: core.SecretFromVault, Path: "secret/web", Field: "port"}, "5432")
	refuses(t, core.SecretSource{Kind: core.SecretFromVault, Path: "secret/web", Field: "pass"}, `only password, port`)
	refuses(t, core.SecretSource{Kind: core.SecretFromVault, Path: "secret/none", Field: "x"}, "vault has no secret/none")
	refuses(t, core.SecretSource{Kind: core.SecretFromVault, Path: "sealed/web", Field: "x"},
		"status 503: Vault is sealed")
	t.Setenv("VAULT_TOKEN", "wrong")
	refuses(t, core.SecretSource{Kind: core.SecretFromVault, Path: "secret/web", Field: "password"}, "VAULT_TOKEN")
	t.Setenv("VAULT_ADDR", "")
	refuses(t, core.SecretSource{Kind: core.SecretFromVault, Path: "secret/web", Field: "password"}, "VAULT_ADDR")
}
