package routes

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/accesslog"
)

// frontDoor is a node whose traffic target has an access log, a trusted proxy and a TCP balancer in front.
type frontDoor struct {
	*harness.Cluster
	driver, log string
}

// The peers of a frontDoor. Its routes allow doorOffice, and doorBranch behind the proxy or the balancer.
const (
	doorOffice, doorStranger = "127.0.0.1", "127.0.0.2"
	doorProxy, doorBalancer  = "127.0.0.3", "127.0.0.4"
	doorBranch               = "192.0.2.7"
)

// eachFrontDoor runs a test with both traffic drivers.
func eachFrontDoor(t *testing.T, run func(*frontDoor)) {
	for _, driver := range []string{"proxy", "haproxy"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			dir, target := t.TempDir(), "traffic \"proxy\" \"edge\" {\n}\n"
			if driver == "haproxy" {
				_, target = harness.StartHAProxy(t, "200ms")
			}
			log, config := filepath.Join(dir, "log", "access.log"), filepath.Join(dir, "instard.hcl")
			target = strings.Replace(target, "{\n", fmt.Sprintf(
				"{\naccess_log = %q\ntrusted_proxies = [%q]\nproxy_protocol_from = [%q]\n", log, doorProxy, doorBalancer), 1)
			harness.FailOn(t, os.WriteFile(config, []byte(harness.HAProxyConfig+target), 0o600))
			run(&frontDoor{harness.StartCluster(t, node.Options{Config: config}, func(string) {}), driver, log})
		})
	}
}

// declared returns the service web with a route that has some settings.
func (d *frontDoor) declared(settings string) string {
	return answering(d.Cluster, "web", fmt.Sprintf("driver = %q\n%s", d.driver, settings))
}

// get sends a request that claims to be from doorBranch, and returns the status and the body, or the error.
func (d *frontDoor) get(peer, url string, http2 bool) string {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	defer transport.CloseIdleConnections()
	transport.Protocols.SetHTTP1(!http2)
	transport.Protocols.SetUnencryptedHTTP2(http2)
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(peer)}}).DialContext(ctx, "tcp", d.Listen)
		if err == nil && peer == doorBalancer {
			_, err = fmt.Fprintf(conn, "PROXY TCP4 %s 192.0.2.1 4711 80\r\n", doorBranch)
		}
		return conn, err
	}
	req, err := http.NewRequestWithContext(d.Context(), http.MethodGet, "http://"+url, http.NoBody)
	harness.FailOn(d.T, err)
	req.Header.Set("X-Forwarded-For", "198.51.100.1, "+doorBranch)
	res, err := (&http.Client{Transport: transport, Timeout: harness.Patience}).Do(req)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	harness.FailOn(d.T, err)
	return fmt.Sprint(res.StatusCode, " ", string(body))
}

// want checks the beginning of an answer, in HTTP/1.1 and HTTP/2.
func (d *frontDoor) want(peer, url, answer string) {
	d.Helper()
	for _, http2 := range []bool{false, true} {
		got := d.get(peer, url, http2)
		if !strings.HasPrefix(got, answer) {
			d.Errorf("%s from %s (HTTP/2: %t): %q, want %q", url, peer, http2, got, answer)
		}
	}
}

// logged waits for the lines of both requests of want, and returns them.
func (d *frontDoor) logged(path string) (entries []accesslog.Entry) {
	d.Helper()
	d.Await("two lines for "+path, func() bool {
		data, _ := os.ReadFile(d.log) // it may not exist yet
		entries = nil
		for line := range strings.Lines(string(data)) {
			var e accesslog.Entry
			if json.Unmarshal([]byte(line), &e) == nil && e.Path == path {
				entries = append(entries, e)
			}
		}
		return len(entries) == 2
	})
	return entries
}

// annsLine returns a line of htpasswd for the user ann.
func annsLine(t *testing.T, password string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	harness.FailOn(t, err)
	return "ann:" + string(hash)
}

func TestFrontDoorKnowsItsClients(t *testing.T) {
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		d.ApplyDeclarations(d.declared(fmt.Sprintf(`hosts = ["a.example", "*.b.example"]
allow = [%q, %q]
strip_prefix = "/api"`, doorOffice, doorBranch)))
		d.want(doorOffice, "x.b.example/", "200")
		d.want(doorOffice, "c.example/", "404")
		d.want(doorStranger, "a.example/refused", "403")
		for _, e := range d.logged("/refused") {
			if e.Status != 403 || e.Client != doorStranger || e.Instance != "" || e.Route != "web+a.example" {
				d.Errorf("the log has %+v", e)
			}
		}
		for _, peer := range []string{doorProxy, doorBalancer} {
			harness.FailOn(d.T, os.Rename(d.log, d.log+".1"))
			d.want(peer, "a.example/api/?token=1", "200")
			for _, e := range d.logged("/api/") {
				if e.Status != 200 || e.Client != doorBranch || e.Revision != 1 || !strings.HasPrefix(e.Instance, "web-") ||
					e.Method != http.MethodGet || e.Host != "a.example" || e.Bytes == 0 {
					d.Errorf("the log has %+v", e)
				}
			}
		}
		d.MustContain(d.Must("route", "show", "web+*.b.example"), "has generation")
	})
}

func TestFrontDoorPasswords(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		line := annsLine(d.T, "one")
		d.SetSecretValue("users", line, "web")
		d.ApplyDeclarations(d.declared(`host = "a.example"`))
		d.ApplyDeclarations(d.declared("hosts = [\"a.example\", \"b.example\"]\nbasic_auth { secret = \"users\" }"))
		d.want(doorOffice, "a.example/", "401")
		d.want(doorOffice, "ann:one@b.example/", "200")
		harness.FailOn(d.T, filepath.WalkDir(d.Dir, func(path string, entry fs.DirEntry, _ error) error {
			if entry.Type().IsRegular() {
				data, _ := os.ReadFile(path) // it may be gone
				if strings.Contains(string(data), line[len("ann:"):]) {
					d.Errorf("%s has the hash", path)
				}
			}
			return nil
		}))

		harness.FailOn(d.T, syscall.Kill(d.DriverPid("traffic_"+d.driver+"_edge"), syscall.SIGKILL))
		d.Restart()
		d.Await("the restarted driver", func() bool {
			return strings.HasPrefix(d.get(doorOffice, "ann:one@a.example/", false), "200")
		})
		d.want(doorOffice, "a.example/", "401")

		d.SetSecretValue("users", annsLine(d.T, "two"), "web")
		d.Must("rollout", "watch", "web/3")
		d.want(doorOffice, "ann:one@a.example/", "401")
		d.want(doorOffice, "ann:two@a.example/", "200")

		out, _ := d.LimitedClient("web", "web")("secret", "set", "users")
		d.MustContain(out, "htpasswd -nB")
		d.SetSecretValue("md5", "ann:$apr1$salt$hash", "web")
		d.MustContain(d.MustFail("plan", harness.DeclarationFile(d.T, d.declared(`basic_auth { secret = "md5" }`))),
			"htpasswd -nB")
		d.want(doorOffice, "ann:two@a.example/", "200")
	})
}

func TestFrontDoorMaintenance(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		withPage := func(page string) string {
			web := d.declared(fmt.Sprintf("hosts = [\"*.a.example\"]\npages { maintenance = %q }", page))
			return strings.Replace(web, `{ bake = "0s" }`, "{\nbake = \"0s\"\nsmoke {}\n}", 1)
		}
		d.ApplyDeclarations(withPage("soon"))
		out, err := d.LimitedClient("blog", "blog")("service", "maintenance", "web", "on")
		if err == nil {
			d.Errorf("another team's token: %s", out)
		}
		d.Must("service", "maintenance", "web", "on", "-wait")
		d.want(doorOffice, "x.a.example/", "503 soon")
		d.Restart()
		view, err := d.Node.API.Service(d.Context(), "web", 0)
		if err != nil || view.Service.Revisions != 1 || view.Service.Rollouts != 1 {
			d.Errorf("the service is %+v (%v)", view.Service, err)
		}
		d.MustContain(d.Must("status"), "instar service maintenance web off")
		d.ApplyDeclarations(withPage("later"))
		d.want(doorOffice, "x.a.example/", "503 later")
		d.Must("rollback", "web", "-yes")
		d.want(doorOffice, "x.a.example/", "503 soon")
		d.Must("service", "maintenance", "web", "off", "-wait")
		d.want(doorOffice, "x.a.example/", "200")
	})
}

func TestFrontDoorInPlansPreviewsAndCopies(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		const environment = "environment \"shop\" {\nservices = [\"web\"]\npreview { host = \"next.example\" }\n}\n"
		d.SetSecretValue("users", annsLine(d.T, "one"), "web")
		for _, hosts := range []string{`"m.example", "*.w.example"`, `"m.example", "*.w.example", "a.example"`} {
			d.ApplyDeclarations(environment + d.declared("hosts = ["+hosts+"]\nbasic_auth { secret = \"users\" }"))
		}
		d.Must("environment", "copy", "shop", "-as", "review", "-host", "review.example", "-yes")
		for _, host := range []string{"a.example", "m.example", "next.example", "review.example"} {
			d.want(doorOffice, host+"/", "401")
			d.want(doorOffice, "ann:one@"+host+"/", "200")
		}
		blog := answering(d.Cluster, "blog", fmt.Sprintf("driver = %q\nhost = \"blog.w.example\"", d.driver))
		out, _ := d.LimitedClient("blog", "blog")("apply", "-yes", harness.DeclarationFile(d.T, blog))
		d.MustContain(out, `may not change the service "web"`)

		asking := d.declared(fmt.Sprintf(`forward_auth { url = "http://%s/" }`, d.Listen))
		if d.driver == "haproxy" {
			d.MustContain(d.MustFail("plan", harness.DeclarationFile(d.T, asking)), `"forward-auth"`)
			return
		}
		d.ApplyDeclarations(asking) // it asks itself
		d.want(doorOffice, "z.example/", "503")
	})
}
