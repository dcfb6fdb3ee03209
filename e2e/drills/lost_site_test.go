package drills

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// survivor is a kind of service. In its texts, DRIVER is its driver, and DISK a directory of the machine for that.
type survivor struct {
	name                           string
	volume, route, placement, task string
	secret                         string // "env" or "file"
	rows                           string // the service whose rows it must show; empty: its own
	mayHaveRemark                  bool
}

const (
	pinnedToOldNode = "constraint {\nattribute = \"node.name\"\nvalue = \"n1\"\n}"
	sharedUploads   = "source = \"DISK/uploads\"\nshared = true"
)

var survivors = []survivor{
	{name: "managed", volume: "snapshot = true", secret: "env", task: `when = "before_start"`},
	{name: "bound", volume: `source = "DISK/bound"`, route: `protocol = "tcp"`, secret: "file", task: `when = "drill"`},
	{name: "adopted", volume: `adopt = "DISK/adopted"`, route: `host = "shop.example"`, secret: "file"},
	{name: "owner", volume: "shared = true", placement: "count = 2", task: `schedule = "0 3 1 1 *"`, mayHaveRemark: true},
	{name: "borrower", volume: "from = \"DRIVER-owner\"\nread_only = true", route: `path = "/rows"`, rows: "owner"},
	{name: "uploads", volume: sharedUploads, placement: `instances = "single"`, secret: "env", task: `when = "drill"`},
	{name: "worker", volume: sharedUploads, placement: `depends_on = ["DRIVER-bound"]`, rows: "uploads"},
	{
		name: "reader", volume: "source = \"DISK/uploads/reader\"\nread_only = true",
		placement: `instances = "every_node"`, mayHaveRemark: true,
	},
	{name: "pinned", placement: pinnedToOldNode, mayHaveRemark: true},
}

// declare returns a service whose page has what it has found at its start: its rows, and its secret.
func (v *survivor) declare(driver, disk string, port int) string {
	root, host, pages := "", "127.0.0.1", "$(./busybox mktemp -d)"
	head := fmt.Sprintf("artifact { source = %q }\nport \"http\" {}\ncompute \"process\" {", disk+"/artifact")
	busybox := "./busybox"
	if driver == "docker" {
		root, host, pages, busybox = "/", "0.0.0.0", "/dev/shm", "busybox"
		head = "artifact { source = \"127.0.0.1:1/app:1\" }\nport \"http\" { number = 8000 }\n" +
			"compute \"docker\" {\nuser = \"999\""
	}

	script := fmt.Sprintf("p=%s; echo $(%s cat %sdata/rows %[3]sword) $WORD >$p/rows; ", pages, busybox, root)
	if !strings.Contains(v.volume, "read_only") {
		script += fmt.Sprintf("%s mktemp -p %sdata; ", busybox, root)
	}
	script += fmt.Sprintf("exec %s httpd -f -h $p -p %s:${port.http}", busybox, host)

	more := map[string]string{
		"env":  "env = { WORD = secret.word }\n",
		"file": "mount \"secret\" {\nsecret = \"word\"\npath = \"word\"\n}\n",
	}[v.secret]
	if v.task != "" {
		more += fmt.Sprintf("task \"work\" {\n%s\ncommand = [%q, \"true\"]\n}\n", v.task, busybox)
	}

	return strings.NewReplacer("DRIVER", driver, "DISK", filepath.Join(disk, driver)).Replace(fmt.Sprintf(`
service "DRIVER-%s" {
  %s
    command = [%q, "sh", "-ec", %q]
  }
  volume "data" {
    path = "%sdata"
    %s
  }
  route "DRIVER-%[1]s" {
    listen = ":%[7]d"
    %s
  }
  health "tcp" {
    interval    = "1s"
    healthy_for = "1s"
    failures    = 100
  }
  rollout { bake = "0s" }
  grace = "1s"
  start_without = ["volume:process-adopted/data", "volume:docker-adopted/data"]
  %s
  %s
}`, v.name, head, busybox, script, root, v.volume, port, v.route, v.placement, more))
}

// eachSurvivor visits each kind of service with each driver.
func eachSurvivor(visit func(v *survivor, driver, name string, port int)) {
	for d, driver := range []string{"process", "docker"} {
		for i, v := range survivors {
			visit(&v, driver, driver+"-"+v.name, 8100+100*d+i)
		}
	}
}

// startMachine starts a node with a network and an empty engine of its own.
func startMachine(t *testing.T, name, disk string) (*site, *dockertest.Engine) {
	engine, err := dockertest.StartSparing(context.Background(), "--userland-proxy=false")
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })

	config := harness.Declare(t, processTarget+fmt.Sprintf(`node { name = %q }
volumes { allow = [%q] }
traffic "proxy" "edge" {}
compute "docker" "local" {
  endpoint = %q
  address  = %q
}`, name, disk, engine.Endpoint, engine.Address))
	programs, path := ownPath(t)
	wrap := func(command []string) []string {
		return slices.Concat(path, []string{"nsenter", "--net=" + engine.Namespace()}, command)
	}
	cluster := harness.StartCluster(t, node.Options{Config: config, Wrap: wrap}, func(string) {})
	return &site{Cluster: cluster, programs: programs}, engine
}

// openSurvivors starts all services. They get their rows afterwards, so only a restore can put those on their pages.
func openSurvivors(t *testing.T, disk string) *site {
	old, engine := startMachine(t, "n1", disk)
	harness.LoadImage(t, engine, "app:1", nil)
	harness.ScriptIn(t, disk, `umask 0; chmod 755 .; mkdir -m 755 artifact; cp `+need.Program(t, "busybox")+` artifact
		for d in process docker; do mkdir -p $d/bound $d/adopted $d/uploads/reader; done
		chown -R 999 docker/*; chmod 700 docker/*`)

	var names []string
	var text strings.Builder
	eachSurvivor(func(v *survivor, driver, name string, port int) {
		names = append(names, name)
		text.WriteString(v.declare(driver, disk, port))
	})
	old.SetSecretValue("word", "hidden", names...)
	old.Must("apply", "-yes", harness.Declare(t, text.String()))

	eachSurvivor(func(v *survivor, driver, name string, _ int) {
		dir := map[string]string{"uploads": "uploads", "reader": "uploads/reader"}[v.name]
		if v.rows != "" {
			return
		}
		if dir == "" {
			view, err := old.Node.API.Volume(t.Context(), name, "data")
			harness.FailOn(t, err)
			dir = view.Directory
		}
		harness.ScriptIn(t, filepath.Join(disk, driver), "echo "+name+" >"+dir+"/rows")
	})

	old.repository, old.password = harness.ResticPlace(t)
	return old
}

// A service that passes a drill without a remark answers a customer with its data, after the restore on an empty
// machine that has another name and none of the old one's files.
func TestWhatPassesADrillComesBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	need.Processor(t)
	disk, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(disk)) })

	old := openSurvivors(t, disk)
	old.backUp()
	const listing = `find */bound */uploads ! -name 'tmp.*' -printf '%p %U:%G %m\n' | sort`
	saved := harness.ScriptIn(t, disk, listing)

	var job core.BackupJob
	_, out := old.Instar("backup", "drill", "-o", "json")
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&job); err != nil || job.Report == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	verdicts := map[string]core.ServiceDrill{}
	for _, verdict := range job.Report.Services {
		verdicts[verdict.Service] = verdict
	}

	harness.FailOn(t, old.Node.Teardown(t.Context()))
	harness.ScriptIn(t, old.Node.DataDir(), "rm -rf volumes*")
	harness.FailOn(t, os.RemoveAll(disk))
	fresh, engine := startMachine(t, "n2", disk)
	restore := []string{"backup", "restore", "-all", "-yes", "-repository", old.repository, "-password-file", old.password}
	out = fresh.MustFail(restore...)
	t.Log(out)

	eachSurvivor(func(v *survivor, driver, name string, port int) {
		verdict := verdicts[name]
		hasPassed := verdict.Outcome == core.DrillPassed || verdict.Outcome == core.DrillStarted
		if !hasPassed || len(verdict.Notes) > 0 && !v.mayHaveRemark {
			t.Errorf("the drill of %s: %+v %+v %s", name, verdict, verdict.Failure, job.Report.Failure)
		}

		if v.placement == pinnedToOldNode {
			fresh.MustContain(strings.Join(verdict.Notes, "\n"), "constraint")
			fresh.MustContain(out, "service "+name+" does not serve: node n2 does not meet a constraint")
			fresh.MustContain(fresh.Must("status", name), "lacks node.name=n1")
			fresh.Must("service", "scale", name, "0")
			return
		}

		want := name
		if v.rows != "" {
			want = driver + "-" + v.rows
		}
		if v.secret != "" {
			want += " hidden"
		}
		if page := askForRows(t, fmt.Sprint(engine.Address, ":", port)); page != want {
			t.Errorf("%s answers %q, want %q", name, page, want)
		}
	})

	fresh.Must(restore...)
	if now := harness.ScriptIn(t, disk, listing+"; find . -name '.instar*'"); now != saved {
		t.Errorf("restored:\n%s\nsaved:\n%s", now, saved)
	}
}

// askForRows sends one request, and returns the page or the error.
func askForRows(t *testing.T, address string) string {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/rows", http.NoBody)
	harness.FailOn(t, err)
	request.Host, request.Close = "shop.example", true

	answer, err := (&http.Client{Transport: &http.Transport{}, Timeout: harness.Patience}).Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = answer.Body.Close() }()
	page, err := io.ReadAll(answer.Body)
	harness.FailOn(t, err)
	return strings.TrimSpace(string(page))
}
