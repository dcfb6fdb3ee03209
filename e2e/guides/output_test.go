package guides

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	golden "github.com/instarhq/instar/e2e/lib/generated"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

//go:generate go test -run TestOutput$ -update

const outputShop = `
variable "banner" { default = "hello" }
variable "bake"   { default = "0s" }
variable "count"  { default = 3 }
variable "memory" { default = "128MiB" }
variable "path"   { default = "/" }
variable "wait"   { default = "10m" }

service "shop" {
  count = var.count
  env   = { BANNER = var.banner }
  artifact { source = "./shop" }
  compute "process" { command = ["./shop", "${port.http}"] }
  resources { memory = var.memory }
  port "http" {}
  health "http" {
    path        = var.path
    interval    = "300ms"
    healthy_for = "1s"
  }
  route "shop" {
    listen = %q
    drain  = "1s"
  }
  rollout {
    bake              = var.bake
    progress_deadline = var.wait
  }
}`

const outputOthers = `
service "db" {
  compute "process" { command = ["/usr/bin/python3", "-c", "import time; time.sleep(3600)"] }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
}

service "api" {
  compute "process" { command = ["/usr/bin/python3", "-m", "http.server", "-b", "127.0.0.1", "${port.http}"] }
  port "http" {}
  health "http" { healthy_for = "1ms" }
  route "api" { listen = %q }
  rollout { bake = "0s" }
  scale {
    max = 3
    target "requests" { value = 10 }
  }
}`

// varying replaces what differs between two runs. The first entry removes the lines that depend on the machine's speed.
var varying = []struct{ pattern, with string }{
	{`(?m)^(shop/\d: (preparing|waiting:|\d of)|shop   (scanning|ready|rolling)|waiting: |volume db/data: ).*\n`, ""},
	{`\b[0-9a-f]{8}([0-9a-f]{56})?\b`, "HEX"},
	{`\d{8}t\d{6}z(-\w{4})?`, "NAME"},
	{`(\d{4}-\d\d-\d\d[ T])?\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?`, "TIME"},
	{`\d+[smh] ago|\(for \d+[smh]\)`, "AGE"},
	{`\d+d old`, "SOME DAYS old"},
	{`in \d+d`, "in SOME DAYS"},
	{`\b(shop|db|api)-[a-z0-9]{8}\b`, "$1-ID"},
	{`(?m)^\d+  `, "SEQ  "},
	{`record \d+`, "record SEQ"},
	{`(restore db) \w+`, "$1 SNAPSHOT"},
	{`127\.0\.0\.1:\d+`, "ADDRESS"},
	{`\b(to node|on node|volume on|snapshot NAME on) [\w.-]+`, "$1 NODE"},
	{`local:\w+`, "local:USER"},
	{`(/[\w.-]+)+/shop\b`, "DIR/shop"},
	{`(\S)  +`, "$1  "},
}

func goldenFile(name string) string {
	return filepath.Join(harness.Built.Repository, "e2e/guides/testdata/output", name+".txt")
}

// reader keeps what commands print, by the name of a golden file.
type reader struct {
	*harness.Cluster
	dir   string
	pages map[string]string
	// instar runs the client, in a pipe or on a terminal.
	instar func(args ...string) (int, string)
}

// run runs a command line, in which shop.hcl is that of the test.
func (r *reader) run(code int, line string) string {
	r.Helper()
	got, out := r.instar(strings.Fields(strings.Replace(line, "shop.hcl", r.dir+"/shop.hcl", 1))...)
	r.Logf("instar %s\n%s", line, out)
	if got != code {
		r.Fatalf("exit code %d, want %d", got, code)
	}
	return out
}

// read is run for a command whose output has a golden file.
func (r *reader) read(page string, code int, line string) string {
	r.Helper()
	out := r.run(code, line)
	r.keep(page, line, out)
	return out
}

func (r *reader) keep(page, line, out string) {
	r.pages[page] += "$ instar " + line + "\n" + normalize(out) + "\n"
}

func normalize(out string) string {
	for _, v := range varying {
		out = regexp.MustCompile(v.pattern).ReplaceAllString(out, v.with)
	}
	return out
}

// typeHint runs the command that some output has after a text.
func (r *reader) typeHint(out, after string) string {
	r.Helper()
	hint := regexp.MustCompile(strings.ReplaceAll(after, " ", `\s+`) + "`?instar ([^`\n]+)").FindStringSubmatch(out)
	if hint == nil {
		r.Fatalf("no command after %q in:\n%s", after, out)
	}
	return r.run(0, hint[1])
}

func (r *reader) write(name, text string) string {
	harness.FailOn(r.T, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o755))
	return filepath.Join(r.dir, name)
}

func (r *reader) buildShop(openssl string) {
	r.write("shop", "#!/bin/sh\nexec /usr/bin/python3 -m http.server -b 127.0.0.1 $1 2>/dev/null\n"+
		"package openssl "+openssl+" deb\n")
}

// The golden files have what a new user reads in the five use cases.
func TestOutput(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	r := newReader(t)
	r.release()
	r.patch()
	r.restore()
	r.scale()
	r.audit()
	r.bake()

	for page, text := range r.pages {
		golden.File(t, goldenFile(page), text)
	}
}

func newReader(t *testing.T) *reader {
	need.Program(t, "/usr/bin/python3")
	bin := t.TempDir()
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	scannertest.Install(t, bin)

	r := &reader{dir: t.TempDir(), pages: map[string]string{}}
	r.Cluster = harness.StartCluster(t, node.Options{Bin: bin}, func(string) {})
	r.buildShop("3.0.1")
	r.write("shop.hcl", fmt.Sprintf(outputShop, r.Listen))
	address, err := node.FreeAddress()
	harness.FailOn(t, err)
	r.ApplyDeclarations(fmt.Sprintf(outputOthers, address))
	r.instar = r.Instar
	return r
}

func (r *reader) scale() {
	r.AwaitOutput("requests/s ÷", "scale", "explain", "api")
	r.read("scale-explain", 0, "scale explain api")
	r.read("scale-explain", 1, "scale explain shop")
}

func (r *reader) release() {
	r.read("plan", 2, "plan shop.hcl")
	r.run(0, "apply -yes shop.hcl")
	r.read("plan", 2, "plan shop.hcl -var memory=1GiB -var wait=1h -var count=1")

	r.buildShop("3.0.1-2")
	out := r.read("apply", 0, "apply -yes shop.hcl -var banner=sale -reason spring")
	if lines := strings.Count(out, "\n"); lines > 8 {
		r.Errorf("a plain release prints %d lines:\n%s", lines, out)
	}
	r.keep("status", "status", regexp.MustCompile(`(?s)SERVICE.*`).FindString(r.run(0, "status")))
	r.keep("rollback", "rollback shop", r.typeHint(out, "to return to it: "))
	r.read("rollback", 0, "rollback shop")

	r.run(0, "apply -yes shop.hcl -var banner=small -var count=1")
	r.typeHint(r.read("rollback", 0, "rollback shop"), "for the former one: ")
	r.run(0, "wait shop")

	r.typeHint(r.run(1, "apply -yes shop.hcl -var path=/missing -var wait=5s"), "more: ")
	r.typeHint(r.run(0, "status"), "details: ")
	r.run(0, "service retire shop -wait")
}

// bake keeps the line with which a release under traffic ends.
func (r *reader) bake() {
	r.run(0, "apply -yes -detach shop.hcl -var bake=10s")
	r.Await("the bake", func() bool { return r.Rollout().Phase == core.RolloutBaking })
	for range 3 {
		harness.Fetch(r.T, "http://"+r.Listen)
	}

	line := fmt.Sprint("rollout watch shop/", r.Rollout().Number)
	r.keep("apply", line, regexp.MustCompile(`.* answered .*\n`).FindString(r.run(0, line)))
}

func (r *reader) patch() {
	r.Must("advisories", "import", r.write("osv.json", `{"id": "CVE-2026-1", "package": "openssl", `+
		`"fixed": ["3.0.2"], "severity": "critical", "modified": "2026-01-02T00:00:00Z"}`))
	r.read("patch-run", 1, "patch run CVE-2026-1 -yes")
	r.read("vulnerabilities", 0, "vulnerabilities -service shop")

	r.buildShop("3.0.2")
	r.MustContain(r.read("patch-run", 0, "patch run CVE-2026-1 -yes"), "instar patch report CVE-2026-1")
	r.AwaitOutput("no open vulnerabilities", "vulnerabilities", "-service", "shop")
	r.read("vulnerabilities", 0, "vulnerabilities -service shop")
	r.read("patch-run", 1, "patch run CVE-2026-1 -yes")
	r.read("rollback", 1, "rollback shop")

	r.Log("a patch right after a release waits for its scan")
	r.buildShop("3.0.0")
	r.run(0, "apply -yes shop.hcl")
	r.MustContain(r.run(1, "patch run CVE-2026-1 -yes"), "no newer version")
}

func (r *reader) restore() {
	repository, password := harness.ResticPlace(r.T)
	r.read("backup-restore", 1, "backup restore db -yes")
	r.Must("backup", "init", repository, "-password-file", password)
	harness.FailOn(r.T, os.WriteFile(r.Node.DataDir()+"/volumes/db/data/1/rows", []byte("monday"), 0o644))
	if out := r.run(0, "backup create"); strings.Contains(out, "python3") {
		r.Errorf("a backup has a note on a program of the system:\n%s", out)
	}

	if out := r.read("backup-restore", 0, "backup restore db -yes"); strings.Count(out, "instar volume restore") != 1 {
		r.Errorf("a restore must name its undo once:\n%s", out)
	}
	r.read("backup-restore", 1, "backup restore shop -yes")
}

func (r *reader) audit() {
	r.run(0, "token create leaver -role viewer")
	r.run(0, "token revoke leaver")
	r.run(0, "backup schedule nightly -at @yearly -keep-daily 14")
	r.run(0, "backup schedule nightly -at @yearly -keep-daily 2 -reason cost")
	r.run(0, "backup schedule remove nightly")
	r.read("audit-list", 0, "audit list -people -n 5")

	all := r.Must("audit", "list", "-people")
	for _, reason := range []string{"spring", "cost"} {
		seq := regexp.MustCompile(`(?m)^(\d+) .*` + reason + `$`).FindStringSubmatch(all)
		if seq == nil {
			r.Fatalf("no record has the reason %s:\n%s", reason, all)
		}
		head, _, _ := strings.Cut(r.run(0, "audit show "+seq[1]), "\nThe record as it is stored")
		r.keep("audit-show", "audit show SEQ", head)
	}
}

// shapeOf leaves out what an example in the manual may choose: names, numbers and paths.
func shapeOf(line string) string {
	line = normalize(strings.TrimSpace(line))
	line = regexp.MustCompile(`"[^"]*"|CVE-[\d-]+|\b(shop|api|high|critical|instances?)\b`).ReplaceAllString(line, "X")
	return regexp.MustCompile(`\d+(\.\d+)*`).ReplaceAllString(line, "0")
}

// Each line that a page shows of the commands with golden files has the shape of a line there.
func TestPagesShowTheOutput(t *testing.T) {
	files, err := filepath.Glob(goldenFile("*"))
	harness.FailOn(t, err)
	var shapes []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		harness.FailOn(t, err)
		for line := range strings.Lines(string(text)) {
			shapes = append(shapes, shapeOf(line))
		}
	}

	shown := regexp.MustCompile("(?m)^ *\\$ instar (?:apply shop|rollback|scale explain|vulnerabilities|patch run|" +
		"audit (?:list|show)|backup restore db).*\n((?: *[^ $`\n].*\n)*)")
	for _, page := range []string{
		"README.md", "docs/services/deployments.md", "docs/services/scaling.md", "docs/operation/patching.md",
		"docs/operation/audit.md",
	} {
		text, err := os.ReadFile(filepath.Join(harness.Built.Repository, page))
		harness.FailOn(t, err)
		blocks := shown.FindAllStringSubmatch(string(text), -1)
		if len(blocks) == 0 {
			t.Errorf("%s shows no output", page)
		}

		for _, block := range blocks {
			for line := range strings.Lines(block[1]) {
				pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(shapeOf(line)), "…", ".*") + "$")
				if !slices.ContainsFunc(shapes, pattern.MatchString) {
					t.Errorf("%s shows a line that no golden file has: %s", page, line)
				}
			}
		}
	}
}
