package drivers

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// ec2Programs returns a folder with all programs, the ec2 driver and its stand-in. The first build takes minutes.
var ec2Programs = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(filepath.Dir(harness.Built.Bin), "ec2")
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", dir+"/", "./cmd/...", "./ec2test/standin")
	cmd.Dir, cmd.Env = filepath.Join(harness.Built.Repository, "plugins/ec2"), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the ec2 driver: %w\n%s", err, out)
	}
	return dir, node.Link(dir, harness.Built.Bin)
})

// ec2Cloud is a running stand-in.
type ec2Cloud struct {
	*testing.T
	bin, url string
}

func startEC2(t *testing.T) *ec2Cloud {
	bin, err := ec2Programs()
	harness.FailOn(t, err)
	cmd := exec.Command(filepath.Join(bin, "standin"), t.TempDir())
	in, err := cmd.StdinPipe()
	harness.FailOn(t, err)
	out, err := cmd.StdoutPipe()
	harness.FailOn(t, err)
	harness.FailOn(t, cmd.Start())
	t.Cleanup(func() { harness.FailOn(t, errors.Join(in.Close(), cmd.Wait())) })
	url, err := bufio.NewReader(out).ReadString('\n')
	harness.FailOn(t, err)
	return &ec2Cloud{t, bin, strings.TrimSpace(url)}
}

const ec2Region = `region = "eu-central-1"`

// target returns the attributes of a target that reaches only the stand-in.
func (c *ec2Cloud) target() string {
	return ec2Region + fmt.Sprintf(`
		endpoint       = %q
		poll_every     = "500ms"
		visible_within = "5s"
		env = {
			AWS_ACCESS_KEY_ID = "test", AWS_SECRET_ACCESS_KEY = "test", AWS_EC2_METADATA_DISABLED = "true"
			AWS_CONFIG_FILE = "/dev/null", AWS_SHARED_CREDENTIALS_FILE = "/dev/null"
		}`, c.url)
}

func (c *ec2Cloud) control(command string) string {
	c.Helper()
	resp, err := http.Post(c.url+"/control/"+command, "", nil)
	harness.FailOn(c.T, err)
	body, err := io.ReadAll(resp.Body)
	harness.FailOn(c.T, errors.Join(err, resp.Body.Close()))
	return string(body)
}

// TestEC2Shop runs the shop on spot machines under load. No request fails while it is replaced and rolled back, its
// driver is killed, the API of EC2 is down, and a machine gets a spot notice. Each instance is launched once.
func TestEC2Shop(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	cloud := startEC2(t)
	//nolint:lll // the lines are data
	s := newCloudShop(t, cloud.bin, "ec2", cloud.target(), "image:amazon/al2023-*", fmt.Sprintf(`
		instance_types = ["t3.micro"]
		market         = "spot"
		command        = ["sh", "-c", "echo booted; exec %[1]s/announce ${var.births} %[1]s/shop -listen $MACHINE_ADDRESS:${port.http}"]`, harness.Built.Shop))
	s.Must(s.version(1)...)
	if out := s.Must("logs", "shop"); !strings.Contains(out, "booted") {
		t.Errorf("the logs do not have the console:\n%s", out)
	}
	customers := s.Customers(0.1)
	s.replaceAndRollBack()

	before := slices.Sorted(maps.Keys(s.Serving()))
	cloud.control("stop")
	s.awaitTarget(false)
	cloud.control("start")
	s.awaitTarget(true)
	cloud.control("notice/" + before[0])
	s.Await("the machine with the notice is replaced", func() bool { return s.Births.Alive()[before[0]] == 0 })
	s.Settles("the spot notice", 2)
	if _, ok := s.Serving()[before[1]]; !ok {
		t.Errorf("%s was replaced without a notice", before[1])
	}

	s.refusePlan("var.artifact", `"ami-0000000f"`, "InvalidAMIID.NotFound")
	s.refusePlan("t3.micro", "t3.mikro", "InvalidInstanceType")
	s.Satisfied(customers.Stop())
	s.remove()
	s.Await("all machines are terminated", func() bool { return cloud.control("count") == "0" })
}

// TestEC2Page runs the commands of docs/drivers/ec2.md. Only the directories, the ports and the endpoint differ.
func TestEC2Page(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	cloud := startEC2(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	listen, err := node.FreeAddress()
	harness.FailOn(t, err)
	port, err := node.FreePort()
	harness.FailOn(t, err)
	here := strings.NewReplacer("/tmp/", dir+"/", "examples/ec2", dir, "127.0.0.1:8080", listen, "8000",
		fmt.Sprint(port), ec2Region, cloud.target())
	for name, replaced := range map[string]string{"instard.hcl": ec2Region, "site.hcl": "127.0.0.1:8080"} {
		text, err := os.ReadFile(filepath.Join(harness.Built.Repository, "examples/ec2", name))
		if err != nil || !strings.Contains(string(text), replaced) { // the test must never reach AWS
			t.Fatalf("%s does not have %s: %v", name, replaced, err)
		}
		harness.FailOn(t, os.WriteFile(filepath.Join(dir, name), []byte(here.Replace(string(text))), 0o600))
	}
	shell := harness.NewShell(t, "PATH="+cloud.bin+":"+os.Getenv("PATH"))
	t.Cleanup(func() {
		shell.Type("kill %1; wait")
		if out, err := exec.Command(filepath.Join(cloud.bin, "instard"), "teardown",
			"-yes", "-data-dir", dir+"/instar").CombinedOutput(); err != nil {
			t.Errorf("teardown: %v\n%s", err, out)
		}
		harness.FailOn(t, os.RemoveAll(dir))
	})
	for _, s := range harness.Tour(t, "docs/drivers/ec2.md", "Try it", 5) {
		s.Command = here.Replace(s.Command)
		if status, out := shell.Type(s.Command); status != "0" || !s.Pattern().MatchString(out) {
			t.Fatalf("$ %s\nexit status %s, printed\n%s\nthe page promises\n%s",
				s.Command, status, out, strings.Join(s.Output, "\n"))
		}
		if strings.HasPrefix(s.Command, "export ") { // a test is faster than a user
			shell.Type("timeout 240 sh -c 'until instar driver show ec2 2>&1 | grep -q \"  healthy\"; do sleep 0.1; done'")
		}
	}
}
