package compose

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// followedProject has a database, a migration that adds a row each time that it runs, and pages from the repository.
const followedProject = `services:
  web:
    image: 127.0.0.1:1/web:1
    init: true
    ports: ["8080:80"]
    environment: {WORD: "${WORD}"}
    volumes: [./www:/www:ro]
    depends_on:
      migrate: {condition: service_completed_successfully}
  migrate:
    image: 127.0.0.1:1/postgres:1
    entrypoint: [psql, -h, db, -U, web, postgres, -c]
    command: ["create table if not exists runs (n serial); insert into runs default values"]
    environment: {PGPASSWORD: "${DB_PASSWORD}"}
    depends_on:
      db: {condition: service_healthy}
  db:
    image: 127.0.0.1:1/postgres:1
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s}
    volumes: [data:/data]
  tool:
    image: 127.0.0.1:1/web:1
    init: true
    command: [sleep, "3600"]
    environment: {WORD: "${TOOL:-a}"}
volumes:
  data:
`

// gitSite is a site whose node can reach a Git server.
type gitSite struct {
	*site
	git *gittest.Server
	url string
}

func newGitSite(t *testing.T) *gitSite {
	s := &gitSite{site: newSiteWith(t, 1, siteOptions{}), git: gittest.New(t)}
	harness.LoadImage(t, s.engines[0], "web:1", nil, "EXPOSE 80", `CMD ["httpd", "-f", "-p", "80", "-h", "/www"]`)
	harness.LoadPostgresImage(t, s.engines[0])

	// The server listens on the loopback of the test, and the node has its own.
	target, err := url.Parse(s.git.URL)
	harness.FailOn(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.git.CA))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: target.Scheme, Host: target.Host})
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	listener, err := net.Listen("tcp", s.engines[0].Gateway+":0")
	harness.FailOn(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: proxy, ReadHeaderTimeout: time.Minute}}
	server.Start()
	t.Cleanup(server.Close)
	s.url = server.URL + target.Path
	return s
}

func (s *gitSite) setSecret(value, arguments string) {
	s.Helper()
	s.shell(fmt.Sprintf("printf %s | env %s %s secret set %s", value,
		strings.Join(instarVariables(s.Nodes[0].Environment()), " "), s.Nodes[0].Binary("instar"), arguments))
}

func instarVariables(environment []string) (own []string) {
	for _, variable := range environment {
		if strings.HasPrefix(variable, "INSTAR_") {
			own = append(own, variable)
		}
	}
	return own
}

// merge pushes files of the folder shop, and waits until the source says something about the commit.
func (s *gitSite) merge(state string, files gittest.Files) (shown string) {
	s.Helper()
	inFolder := gittest.Files{}
	for name, text := range files {
		inFolder[filepath.Join("shop", name)] = text
	}
	return s.awaitCommit(s.git.Push("a change", inFolder), state)
}

func (s *gitSite) awaitCommit(commit, state string) (shown string) {
	s.Helper()
	waittest.For(s, "the commit is "+state, harness.Sparingly(func() error {
		if status := s.git.Status(commit, "instar/"+s.clusterName()+"/shop"); !strings.HasPrefix(status, state) {
			_, shown = s.try("source show shop")
			return fmt.Errorf("the forge has %q, and the source\n%s", status, shown)
		}
		return nil
	}))
	return s.instar(0, "source show shop")
}

func (s *gitSite) clusterName() string {
	status, _ := s.Nodes[0].API.ClusterStatus(s.Context()) // without an answer, the caller asks again
	name, _, _ := strings.Cut(status.Origin, "/")
	return name
}

// wantRuns asks PostgreSQL how often the migration has run.
func (s *gitSite) wantRuns(want string) {
	s.Helper()
	got := s.shell(`docker exec $(docker ps -q -f label=instar.service=shop-db) ` +
		`psql -h /tmp -U web postgres -Atc 'select count(*) from runs'`)
	if strings.TrimSpace(got) != want {
		s.Fatalf("the migration has run %s times, want %s", got, want)
	}
}

// visitDuring fails if a request for the page fails while change runs.
func (s *gitSite) visitDuring(change func()) {
	var customer sync.WaitGroup
	defer customer.Wait()
	ctx, leave := context.WithTimeout(s.Context(), 10*time.Minute)
	defer leave()
	customer.Go(func() {
		browser := &http.Client{Timeout: time.Minute}
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			if _, err := harness.Visit(browser, "http://"+s.engines[0].Address+":8080/index.html"); err != nil {
				s.Errorf("a request has failed: %v", err)
			}
		}
	})
	change()
}

func TestSourceTakesOverAProjectAndReleasesItsCommits(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newGitSite(t)
	overlay := quickly("shop-web", "") + quickly("shop-db", "") + quickly("shop-tool", "")

	// By hand, with a password in a file that is not in the repository.
	harness.FailOn(t, os.Mkdir(filepath.Join(s.dir, "www"), 0o755))
	s.write("www/index.html", "first")
	s.write("compose.yaml", followedProject)
	s.write("compose.instar.hcl", overlay)
	s.write(".env", "DB_PASSWORD=hunter-db\nWORD=a\n")
	s.instar(0, "apply -yes")
	s.wantRuns("1")
	database := s.shell("docker ps -q -f label=instar.service=shop-db")

	first := s.git.Push("first", gittest.Files{
		"shop/compose.yaml": followedProject, "shop/compose.instar.hcl": overlay, "shop/www/index.html": "first",
		"shop/.env": "WORD=a\n",
	})
	s.setSecret(gittest.Token, "git-token")
	declare := func(block string) {
		s.write("../source.hcl", fmt.Sprintf("source \"git\" \"shop\" {\nurl = %q\npath = \"shop\"\ninterval = \"1s\"\n"+
			"credentials = \"git-token\"\nprune = true\nforge \"gitea\" { token = \"git-token\" }\n%s\n}", s.url, block))
	}
	declare("")
	s.instar(1, "source plan ../source.hcl", "add compose {} to the source")
	declare("compose {}")
	s.visitDuring(func() {
		s.instar(0, "source apply -yes ../source.hcl")
		s.awaitCommit(first, "success")
	})
	s.wantRuns("2") // web has got its pages from the commit

	// A merge request gets its plan, and its merge is a release.
	s.git.Git("switch", "-c", "topic")
	change := s.git.Push("a new page", gittest.Files{"shop/www/index.html": "second"})
	s.git.SetRequests(gittest.MergeRequest{Number: 1, Head: change, Target: "main"})
	waittest.Until(s, "the plan", func() bool { return strings.Contains(fmt.Sprint(s.git.Comments("1")), "shop-web") })
	s.git.SetRequests()
	s.git.Git("switch", "main")
	s.git.Git("merge", "topic")
	s.visitDuring(func() { s.merge("success", nil) })
	s.wantPage("/index.html", "second")
	s.wantRuns("3")

	// A rollback brings the old page back. It survives a commit for another service, and one for none.
	s.instar(0, "rollback shop-web")
	s.merge("success", gittest.Files{".env": "WORD=a\nTOOL=b\n"})
	s.merge("success", gittest.Files{"README.md": "text"})
	s.wantPage("/index.html", "first")
	s.wantRuns("3")

	// Refused commits change nothing, and no password reaches the forge or the log.
	withMail := strings.Replace(followedProject, `"${WORD}"`, `"${WORD}", MAIL_PASSWORD: "${MAIL_PASSWORD}"`, 1)
	if shown := s.merge("failure", gittest.Files{
		"compose.yaml": withMail, ".env": "WORD=a\nTOOL=b\nMAIL_PASSWORD=hunter-mail\n",
	}); !strings.Contains(shown, "shop/.env:3") {
		t.Errorf("the refusal names no line")
	}
	const command = "shop-mail-password -service shop-web"
	if shown := s.merge("failure", gittest.Files{".env": "WORD=a\nTOOL=b\n"}); !strings.Contains(shown, command) {
		t.Errorf("the refusal names no command")
	}
	s.wantPage("/index.html", "first")

	// The same commit passes once the secret is set. The migration runs once, although the leader dies meanwhile.
	s.setSecret("hunter-mail", command)
	s.awaitOutput("source show shop", "rolling")
	harness.FailOn(t, s.Nodes[0].Kill())
	harness.FailOn(t, s.Nodes[0].Start(t.Context()))
	s.awaitCommit(s.git.Git("rev-parse", "HEAD"), "success")
	s.wantPage("/index.html", "second")
	s.wantRuns("4")

	if now := s.shell("docker ps -q -f label=instar.service=shop-db"); now != database {
		t.Errorf("the database was replaced: container %s, then %s", database, now)
	}
	s.instar(0, "audit export ../audit.jsonl")
	records := s.shell("cat ../audit.jsonl")
	if all := records + s.Nodes[0].Log(100_000); !strings.Contains(all, "source:shop") || strings.Contains(all, "hunter") {
		t.Error("the logs lack the source, or have a password")
	}
}
