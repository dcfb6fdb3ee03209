package compose

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const awaitedMigration = `    depends_on:
      migrate: {condition: service_completed_successfully}
  migrate:
    image: 127.0.0.1:1/web:200
    command: [sh, -c, "exit 0"]
`

func TestBrokenReleaseOfAProjectIsTakenBackUnlessItHasMigrated(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, 1)
	for _, status := range []string{"200", "500"} {
		page := "#!/bin/sh\nprintf 'HTTP/1.0 " + status + " X\\r\\nContent-Length: 3\\r\\n\\r\\n" + status + "'\n"
		harness.LoadImage(t, s.engines[0], "web:"+status, []dockertest.File{harness.ImageFile("www/cgi-bin/page", page)},
			"EXPOSE 80", `CMD ["httpd", "-f", "-p", "80", "-h", "/www"]`)
	}
	const project = "services:\n  web:\n    image: 127.0.0.1:1/web:${TAG}\n    init: true\n    ports: [\"8080:80\"]\n"
	s.write("compose.yaml", project)
	s.write("compose.instar.hcl", quickly("shop-web", ""))
	s.instar(0, "apply -yes -var TAG=200")

	var customer sync.WaitGroup
	defer customer.Wait()
	ctx, leave := context.WithTimeout(t.Context(), 5*time.Minute)
	defer leave()
	customer.Go(func() {
		browser := &http.Client{Timeout: time.Minute}
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			_, _ = harness.Visit(browser, "http://"+s.engines[0].Address+":8080/cgi-bin/page") // some must fail
		}
	})

	s.shell("rm compose.instar.hcl")
	s.instar(1, "apply -yes -var TAG=500", "revision 2 failed", "revision 1 serves")
	s.wantPage("/cgi-bin/page", "200")

	s.write("compose.yaml", project+awaitedMigration)
	s.instar(0, "apply -yes -var TAG=500", "may have migrated data", "instar rollback shop-web -to 1")
	s.instar(0, "rollback shop-web -to 1")
	s.wantPage("/cgi-bin/page", "200")
}
