package git

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/soak"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), gittest.Token) {
		t.Errorf("got %v, want an error with %q and without the token", err, text)
	}
}

func accessTo(t *testing.T, address, ca string) Access {
	t.Helper()
	u, err := url.Parse(address)
	must(t, err)
	return Access{URL: u, Secret: gittest.Token, HTTP: NewHTTPClient(ca)}
}

func fetchMain(t *testing.T, a Access) *Commit {
	t.Helper()
	remote, err := Open(t.Context(), a)
	must(t, err)
	t.Cleanup(remote.Close)
	commit, err := remote.Fetch(t.Context(), remote.Resolve("refs/heads/main"))
	must(t, err)
	return commit
}

func wantFile(t *testing.T, c *Commit, name, want string) {
	t.Helper()
	if got, err := c.ReadFile(name); err != nil || string(got) != want {
		t.Errorf("%s: %.40q, %v; want %.40q", name, got, err, want)
	}
}

func noise(n int) string {
	data := make([]byte, n)
	_, _ = rand.Read(data)
	return string(data)
}

// History is never downloaded. Other files are downloaded only from a server without partial clones, and large ones are
// not kept.
func TestHugeRepository(t *testing.T) {
	soak.Slow(t)
	s := gittest.New(t)
	s.Commit("history", gittest.Files{"old.bin": noise(3 << 20)})
	files := gittest.Files{"old.bin": "", "assets/video.bin": noise(5 << 20), "assets/photo.jpg": noise(1 << 20)}
	for i := range 50 { // similar files, which Git sends as deltas
		files[fmt.Sprintf("prod/%d.hcl", i)] = strings.Repeat("# a comment\n", 100) + fmt.Sprint(i)
	}
	s.Push("now", files)
	for _, server := range []struct {
		filter, anyID   string
		bytes, requests int64
	}{{"true", "true", 32 << 10, 3}, {"true", "false", 2 << 20, 2}, {"false", "false", 7 << 20, 2}} {
		s.Git("config", "--global", "uploadpack.allowFilter", server.filter)
		s.Git("config", "--global", "uploadpack.allowAnySHA1InWant", server.anyID)
		s.Sent.Store(0)
		s.Requests.Store(0)
		commit := fetchMain(t, accessTo(t, s.URL, s.CA))
		names, err := commit.ListFiles("prod")
		must(t, err)
		for _, name := range names {
			wantFile(t, commit, "prod/"+name, files["prod/"+name])
		}
		if len(names) != 50 || s.Sent.Load() > server.bytes || s.Requests.Load() > server.requests {
			t.Errorf("%+v: %d files, %d bytes, %d requests", server, len(names), s.Sent.Load(), s.Requests.Load())
		}
		_, err = commit.ReadFile("assets/video.bin")
		wantError(t, err, "more than 4 MiB")
	}
}

// The limits count inflated and patched bytes, not those of the packfile.
func TestLimitsOfPackfiles(t *testing.T) {
	s, files := gittest.New(t), gittest.Files{}
	for i := range 8 {
		files[fmt.Sprint(i)] = strings.Repeat("a", 256<<10) + fmt.Sprint(i)
	}
	s.Commit("compressible", files)
	s.Git("repack", "-ad")
	names, err := filepath.Glob(filepath.Join(s.Work, ".git/objects/pack/*.pack"))
	must(t, err)
	pack, err := os.ReadFile(names[0])
	must(t, err)
	read := func(o objects, pack []byte) error {
		o.byID = map[plumbing.Hash]*rawObject{}
		return o.readPack(bytes.NewReader(pack))
	}
	must(t, read(objects{}, pack))
	for _, used := range []objects{{kept: maxKeptBytes - 1<<20}, {received: maxReceivedBytes - 100<<10}} {
		if err := read(used, pack); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%+v: %v", used, err)
		}
	}
	for n := 0; n < len(pack); n += 97 {
		if read(objects{}, pack[:n]) == nil {
			t.Errorf("the first %d of %d bytes are accepted", n, len(pack))
		}
	}
}

func TestPathsStayInTheRepository(t *testing.T) {
	s, outside := gittest.New(t), filepath.Join(t.TempDir(), "private")
	must(t, os.WriteFile(outside, []byte("private"), 0o600))
	first := s.Commit("files", gittest.Files{
		"base/a.hcl": "a", "prod/big": "version https://git-lfs.github.com/spec/v1\n",
	})
	for link, target := range map[string]string{
		"a.hcl": "../base/a.hcl", "dir": "../base", "absolute": outside, "up": "../../x", "loop": "loop",
	} {
		must(t, os.Symlink(target, filepath.Join(s.Work, "prod", link)))
	}
	must(t, os.Mkdir(filepath.Join(s.Work, "module"), 0o700))
	s.Git("update-index", "--add", "--cacheinfo", "160000,"+first+",module")
	s.Push("links", nil)
	commit := fetchMain(t, accessTo(t, s.URL, s.CA))
	wantFile(t, commit, "prod/a.hcl", "a")
	wantFile(t, commit, "prod/dir/a.hcl", "a")
	for name, want := range map[string]string{
		"prod/absolute": "outside", "prod/up": "outside", "prod/loop": "too many", "prod/big": "LFS",
		"module/a.hcl": "submodule",
		"prod":         "is a directory", ".": "is a directory", "base/a.hcl/x": "not a directory", "none": "not exist",
	} {
		_, err := commit.ReadFile(name)
		wantError(t, err, want)
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	s := gittest.New(t)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/moved") {
			http.Redirect(w, r, s.URL+"/info/refs", http.StatusMovedPermanently)
		}
		fmt.Fprint(w, "<html>sign in")
	}))
	defer other.Close()
	wrong := accessTo(t, s.URL, s.CA)
	wrong.Secret += "x"
	for want, access := range map[string]Access{
		"is empty": accessTo(t, s.URL, s.CA), "access denied": wrong, "authority with ca": accessTo(t, s.URL, ""),
		"not found":  accessTo(t, s.URL+"x", s.CA),
		"login page": accessTo(t, other.URL+"/login", ""), "new address": accessTo(t, other.URL+"/moved", s.CA),
	} {
		_, err := Open(t.Context(), access)
		wantError(t, err, want)
	}
	s.Push("first", gittest.Files{"a": "a"})
	commit := fetchMain(t, accessTo(t, s.URL, s.CA))
	s.Down.Store(true)
	_, err := commit.ReadFile("a")
	wantError(t, err, "502")
	wantError(t, commit.Err(), "502")
}

// signWithGPG signs the next commits with a new OpenPGP key, and returns its public part.
func signWithGPG(t *testing.T, s *gittest.Server) string {
	t.Helper()
	home, err := os.MkdirTemp("", "gpg") //nolint:usetesting // the path of the agent's socket must be short
	must(t, err)
	s.Env = append(s.Env, "GNUPGHOME="+home)
	t.Cleanup(func() {
		s.Run("gpgconf", "--homedir", home, "--kill", "all")
		_ = os.RemoveAll(home)
	})
	s.Run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "Test <test@example.com>", "ed25519",
		"sign", "never")
	s.Git("config", "commit.gpgSign", "true")
	return s.Run("gpg", "--export", "--armor")
}

func TestSignatures(t *testing.T) {
	for format, newKey := range map[string]func(*testing.T, *gittest.Server) string{
		"gpg": signWithGPG,
		"ssh": func(_ *testing.T, s *gittest.Server) string {
			return `test@example.com namespaces="git" ` + s.SignWithSSH()
		},
	} {
		t.Run(format, func(t *testing.T) {
			s := gittest.New(t)
			verify := func(key string) error {
				keys, err := ParseKeys([]string{key})
				must(t, err)
				_, err = keys.Verify(fetchMain(t, accessTo(t, s.URL, s.CA)))
				return err
			}
			s.Push("unsigned", nil)
			other, key := newKey(t, s), newKey(t, s)
			wantError(t, verify(key), "not signed")
			s.Push("original", nil)
			must(t, verify(other+"\n"+key))
			wantError(t, verify(other), "not in signed_by")

			changed := filepath.Join(t.TempDir(), "commit")
			must(t, os.WriteFile(changed,
				[]byte(strings.Replace(s.Git("cat-file", "commit", "HEAD"), "original", "changed", 1)+"\n"), 0o600))
			s.Reset(s.Git("hash-object", "-t", "commit", "-w", changed))
			wantError(t, verify(key), "invalid")
		})
	}
}

func TestFormatsOfKeys(t *testing.T) {
	s := gittest.New(t)
	key, file := s.SignWithSSH(), s.Git("config", "user.signingKey")
	want, err := ParseKeys([]string{key})
	must(t, err)
	exported := s.Run("ssh-keygen", "-e", "-f", file)
	for _, text := range []string{
		exported, strings.Replace(exported, "Comment: ", "Subject: a\nComment: two \\\nlines", 1),
		`a@example.com,b@example.com namespaces="file,git" ` + key, "|1|c2FsdA==|aGFzaA== " + key,
	} {
		if got, err := ParseKeys([]string{text}); err != nil || len(got.ssh) != 1 || !got.hasSSH(want.ssh[0]) {
			t.Errorf("%s: %v", text, err)
		}
	}
	for text, why := range map[string]string{
		"": "no key", "# none": "no key", "release.pub": "expected a public", key + " " + key: "several keys",
		s.Run("ssh-keygen", "-l", "-f", file): "fingerprint",
		"@revoked host " + key:                "@revoked", "@cert-authority *.example.com " + key: "@cert-authority",
		`a@example.com valid-before="20200101" ` + key: "valid-before",
		`a@example.com namespaces="file,gitea" ` + key: "namespaces",
	} {
		_, err := ParseKeys([]string{text})
		wantError(t, err, why)
	}
}

// GitLab redirects an address without .git, and Azure DevOps refuses a request without multi_ack.
func TestDemandsOfHosts(t *testing.T) {
	s := gittest.New(t)
	s.Push("first", gittest.Files{"a": "a"})
	origin := accessTo(t, strings.TrimSuffix(s.URL, "/team/infra.git"), s.CA)
	proxy := httputil.NewSingleHostReverseProxy(origin.URL)
	proxy.Transport = origin.HTTP.Transport
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		switch {
		case !strings.Contains(r.URL.Path, ".git/"):
			http.Redirect(w, r, "/team/infra.git/info/refs?"+r.URL.RawQuery, http.StatusMovedPermanently)
		case r.Method == http.MethodPost && !bytes.Contains(body, []byte("multi_ack")):
			w.WriteHeader(http.StatusBadRequest)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	defer host.Close()
	wantFile(t, fetchMain(t, accessTo(t, host.URL+"/team/infra", "")), "a", "a")
}

func TestEncodingsOfCommits(t *testing.T) {
	s := gittest.New(t)
	for _, c := range []struct{ encoding, written, want string }{
		{"UTF-8", "Größe", "Größe"},
		{"ISO-8859-1", "Gr\xf6\xdfe", "Größe"},
		{"EUC-KR", "\xbc\xad\xbf\xef", "서울"},
		{"unknown", "size", "size"},
	} {
		s.Git("config", "i18n.commitEncoding", c.encoding)
		s.Git("commit", "--allow-empty", "-m", c.written, "--author", c.written+" <a@example.com>")
		s.Git("push", s.Bare, "HEAD")
		if got := fetchMain(t, accessTo(t, s.URL, s.CA)).Describe(); got.Subject != c.want ||
			got.Author != c.want+" <a@example.com>" {
			t.Errorf("%s: %q by %q, want %q", c.encoding, got.Subject, got.Author, c.want)
		}
	}
}

func TestMerge(t *testing.T) {
	s := gittest.New(t)
	push := func(files gittest.Files) *Commit {
		s.Push("change", files)
		return fetchMain(t, accessTo(t, s.URL, s.CA))
	}
	m := Merge{
		Base: push(gittest.Files{"ours": "0", "theirs": "0", "same": "0", "both": "0", "deleted": "0", "gone": "0"}),
	}
	m.Ours = push(gittest.Files{"ours": "1", "same": "1", "both": "1", "gone": "", "added": "1"})
	s.Reset(m.Base.Describe().ID)
	m.Theirs = push(gittest.Files{"theirs": "2", "same": "1", "both": "2", "deleted": "", "new/a": "2"})
	for dir, want := range map[string]string{".": "[added both ours same theirs]", "new": "[a]"} {
		if names, err := m.ListFiles(dir); err != nil || fmt.Sprint(names) != want {
			t.Errorf("%s has %s, %v; want %s", dir, names, err, want)
		}
	}
	for name, want := range map[string]string{"ours": "1", "theirs": "2", "same": "1", "added": "1", "new/a": "2"} {
		if got, err := m.ReadFile(name); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
	}
	_, err := m.ReadFile("deleted")
	wantError(t, err, "not exist")
	must(t, m.Err())
	_, err = m.ReadFile("both")
	wantError(t, err, "both sides")
	wantError(t, m.Err(), "both sides")
}
