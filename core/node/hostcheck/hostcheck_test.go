package hostcheck

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
)

// machine returns a checker for a machine with some files. Its programs answer by their last argument.
func machine(t *testing.T, files, answers map[string]string) *checker {
	t.Helper()
	c := &checker{root: t.TempDir()}
	c.command = func(_ context.Context, _ string, args ...string) (string, error) {
		return answers[args[len(args)-1]], nil
	}
	for name, text := range files {
		path := filepath.Join(c.root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// want compares the statuses and the beginnings of the commands, and forgets the findings.
func (c *checker) want(t *testing.T, lines ...string) {
	t.Helper()
	if len(c.findings) != len(lines) {
		t.Fatalf("found %+v, want %q", c.findings, lines)
	}
	for i, f := range c.findings {
		if !strings.HasPrefix(string(f.Status)+" "+f.Command, lines[i]) {
			t.Errorf("found %+v, want %q", f, lines[i])
		}
	}
	c.findings = nil
}

func TestPortOfAnotherProgram(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	pid := strconv.Itoa(os.Getpid())
	c := machine(t, map[string]string{"instard.lock": pid + "\n"}, nil)
	c.Listeners = []Listener{{Name: "api", Address: ":" + port}, {Name: "telemetry", Address: "127.0.0.2:" + port}}
	c.checkPorts(t.Context())
	c.want(t, "problem kill ", "ok")
	c.DataDir = c.root
	c.checkPorts(t.Context())
	c.want(t, "ok", "ok")
}

func TestUnits(t *testing.T) {
	c := machine(t, map[string]string{"run/systemd/system": "", controllersFile: ""}, map[string]string{
		daemonUnit: "UnitFileState=disabled\nActiveState=active\nMemoryMax=1024\nMemoryHigh=512\nMemorySwapMax=0\n" +
			"CPUQuotaPerSecUSec=1.500000s\nTasksMax=infinity",
		shutdownUnit:  "ActiveState=inactive",
		cgroup.Scope:  "MemorySwapMax=0",
		instancesUnit: "MemoryMax=infinity\nMemoryHigh=512",
	})
	c.checkUnits(t.Context())
	c.want(t, "warning systemctl enable instard", "warning systemctl start instar-shutdown",
		"warning systemctl set-property instar.slice MemoryMax=1024",
		"warning systemctl set-property instar.slice CPUQuota=150%")
}

func TestMissingController(t *testing.T) {
	c := machine(t, map[string]string{"sys/fs/cgroup/cgroup.controllers": "cpuset cpu io"}, nil)
	c.checkCgroups(t.Context())
	c.want(t, "warning grubby --update-kernel=ALL --args=cgroup_enable=memory")
}

func TestSELinux(t *testing.T) {
	c := machine(t, map[string]string{
		"sys/fs/selinux/enforce": "1", "sys/fs/selinux/booleans/haproxy_connect_any": "0 0",
	}, nil)
	if err := unix.Setxattr(c.root, "security.selinux", []byte("system_u:object_r:var_t:s0\x00"), 0); err != nil {
		t.Skipf("this user cannot set labels: %v", err)
	}
	c.Targets = []Target{
		{Driver: "haproxy", Config: map[string]json.RawMessage{"directory": []byte(strconv.Quote(c.root))}},
	}
	c.checkSELinux(t.Context())
	c.want(t, "ok", "problem setsebool -P haproxy_connect_any on",
		"problem semanage fcontext -a -t etc_t '"+c.root+"(/.*)?'")
}

func TestFileSystems(t *testing.T) {
	c := machine(t, nil, nil)
	c.DataDir = "/data"
	for want, stat := range map[string]unix.Statfs_t{
		"ok":                            {Bavail: 500},
		"warning ":                      {Bavail: 500, Type: unix.TMPFS_MAGIC},
		"warning du -xh":                {Bavail: 99},
		"warning du -x --inodes":        {Bavail: 500, Files: 1000, Ffree: 9},
		"problem du -xh":                {Bavail: 63},
		"problem mount -o remount,rw":   {Bavail: 500, Flags: unix.ST_RDONLY},
		"problem mount -o remount,exec": {Bavail: 500, Flags: unix.ST_NOEXEC},
	} {
		stat.Blocks, stat.Bsize = 1000, 1<<20
		c.checkFileSystem("/data", "/", &stat)
		c.want(t, want)
	}
}
