// Package gittest runs a Git server on loopback for tests: the real git http-backend, and stand-ins for the APIs of
// forges.
package gittest

import (
	"bytes"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/instarhq/instar/e2e/lib/need"
)

// Token gives access to the repository and the APIs.
const Token = "t0ken-Zq8_of-the-test"

// T is the part of testing.TB that a Server needs.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
	Skipf(format string, args ...any)
	TempDir() string
	Cleanup(func())
}

// Server serves the repository team/infra over HTTPS.
type Server struct {
	Forge
	URL  string // of the repository
	CA   string // PEM
	Work string // a clone
	Bare string // the served repository
	Env  []string

	Down     atomic.Bool  // answer 502, with a page that repeats the credentials
	Requests atomic.Int64 // for the repository
	Sent     atomic.Int64 // bytes from the repository

	t T
}

// New starts a server with an empty repository. It supports partial clones, as the forges do.
func New(t T) *Server {
	t.Helper()
	root := t.TempDir()
	s := &Server{t: t, Work: t.TempDir(), Bare: filepath.Join(root, "team", "infra.git"), Env: []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + root, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=Test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=Test",
		"GIT_COMMITTER_EMAIL=test@example.com",
	}}
	config := "[init]\ndefaultBranch = main\n[gc]\nauto = 0\n[maintenance]\nauto = false\n[uploadpack]\n" +
		"allowFilter = true\nallowAnySHA1InWant = true\n"
	s.must(os.WriteFile(filepath.Join(root, ".gitconfig"), []byte(config), 0o600))
	s.Git("init", "--bare", s.Bare)
	s.Git("init")
	program, err := exec.LookPath("git")
	s.must(err)
	quiet := log.New(io.Discard, "", 0)
	mux := http.NewServeMux()
	mux.Handle("/", s.authenticate(&cgi.Handler{
		Path: program, Args: []string{"http-backend"},
		Env:    append([]string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"}, s.Env...),
		Logger: quiet, Stderr: io.Discard,
	}))
	s.isOnBranch = func(commit string) bool {
		// fails for an unknown commit
		branches, _ := exec.Command(program, "--git-dir", s.Bare, "branch", "--contains", commit).Output()
		return len(branches) > 0
	}
	s.register(mux)
	server := httptest.NewUnstartedServer(mux)
	server.Config.ErrorLog = quiet
	server.StartTLS()
	t.Cleanup(server.Close)
	s.URL, s.CA = server.URL+
		"/team/infra.git", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return s
}

func (s *Server) authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Requests.Add(1)
		switch _, password, _ := r.BasicAuth(); {
		case s.Down.Load():
			http.Error(w, "no backend for "+password, http.StatusBadGateway)
		case password != Token:
			http.Error(w, "wrong password "+password, http.StatusUnauthorized)
		default:
			body, _ := io.ReadAll(r.Body) // the server would close it when the backend sends its header
			r.Body = io.NopCloser(bytes.NewReader(body))
			next.ServeHTTP(countingWriter{w, &s.Sent}, r)
		}
	})
}

type countingWriter struct {
	http.ResponseWriter
	n *atomic.Int64
}

// Write implements io.Writer.
func (w countingWriter) Write(data []byte) (int, error) {
	w.n.Add(int64(len(data)))
	return w.ResponseWriter.Write(data)
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v", err)
	}
}

// Run runs a program in the clone, and returns its output.
func (s *Server) Run(program string, args ...string) string {
	s.t.Helper()
	var stderr bytes.Buffer
	command := exec.Command(need.Program(s.t, program), args...)
	command.Dir, command.Env, command.Stderr = s.Work, s.Env, &stderr
	out, err := command.Output()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", command, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// Git runs git in the clone.
func (s *Server) Git(args ...string) string {
	s.t.Helper()
	return s.Run("git", args...)
}

// Files are contents by path. An empty content removes the file.
type Files map[string]string

// Commit commits files, and returns the id of the commit.
func (s *Server) Commit(subject string, files Files) string {
	s.t.Helper()
	for name, content := range files {
		name = filepath.Join(s.Work, name)
		if content == "" {
			s.must(os.Remove(name))
			continue
		}
		s.must(os.MkdirAll(filepath.Dir(name), 0o700))
		s.must(os.WriteFile(name, []byte(content), 0o600))
	}
	s.Git("add", "-A")
	s.Git("commit", "--allow-empty", "-m", subject)
	return s.Git("rev-parse", "HEAD")
}

// Push is Commit with a forced push of the current branch.
func (s *Server) Push(subject string, files Files) string {
	s.t.Helper()
	id := s.Commit(subject, files)
	s.Git("push", "--force", s.Bare, "HEAD")
	return id
}

// Reset moves the current branch to a commit, with a forced push.
func (s *Server) Reset(commit string) {
	s.t.Helper()
	s.Git("reset", "--hard", commit)
	s.Git("push", "--force", s.Bare, "HEAD")
}

// SignWithSSH signs the next commits with a new key, and returns its public part.
func (s *Server) SignWithSSH() string {
	s.t.Helper()
	key := filepath.Join(s.t.TempDir(), "key")
	s.Run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	s.Git("config", "gpg.format", "ssh")
	s.Git("config", "user.signingKey", key)
	s.Git("config", "commit.gpgSign", "true")
	return s.Run("ssh-keygen", "-y", "-f", key)
}
