package docker_test

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"

	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// waitsWith returns the workload waits with more attributes.
func waitsWith(attributes string) string { return "{" + attributes + "," + waits[1:] }

func TestContainerGetsItsSettings(t *testing.T) {
	t.Parallel()
	needEngine(t)
	file := filepath.Join(t.TempDir(), "licence")
	err := os.WriteFile(file, []byte("granted"), 0o644)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, engine, fmt.Sprintf(`, "allowed_sysctls": ["net.core.*"], "allowed_devices": ["/dev/ze*"],
		"allowed_node_files": ["%s:ro"]`, file))
	spec := r.spec(waitsWith(fmt.Sprintf(`"hostname": "stock_db", "shm_size": "96MiB", "ulimits": {"nofile": "500:600"},
		"extra_hosts": {"mail": "192.0.2.7"}, "sysctls": {"net.core.somaxconn": "777"},
		"devices": ["/dev/zero:/dev/modem:r"], "node_files": ["%s:/licence:ro"]`, file)))
	r.create(spec)
	for command, want := range map[string]string{
		"busybox hostname":                 "stock_db",
		"cat /proc/mounts":                 "size=98304k",
		"echo $(cat /proc/1/limits)":       "open files 500 600", // an exec of runc sometimes has other limits
		"cat /etc/hosts":                   "192.0.2.7\tmail",
		"cat /proc/sys/net/core/somaxconn": "777",
		"test -c /dev/modem && echo yes":   "yes",
		"(echo x >/licence); cat /licence": "granted",
	} {
		got := r.exec(spec.ID, "sh", "-c", command)
		if !strings.Contains(got, want) {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
}

func TestTargetLimitsPartsOfTheMachine(t *testing.T) {
	t.Parallel()
	needEngine(t)
	closed := newRig(t, engine, "")
	open := newRig(t, engine, `, "allowed_sysctls": ["net.*"], "allowed_devices": ["/dev/tty*"], "allowed_gpus": ["1"],
		"allowed_node_files": ["/srv/licence:ro", "/usr"], "allowed_publish": ["53/udp", "8000-8010"]`)
	for attributes, want := range map[string]string{
		`"sysctls": {"net.core.somaxconn": "1"}`:   "",
		`"sysctls": {"kernel.shmmax": "1"}`:        "allowed_sysctls",
		`"devices": ["/dev/ttyUSB0:rw"]`:           "",
		`"devices": ["/dev/full:/dev/tty9"]`:       "allowed_devices",
		`"devices": ["/dev/tty/../full"]`:          "not valid",
		`"gpus": ["1"]`:                            "",
		`"gpus": ["all"]`:                          "allowed_gpus",
		`"node_files": ["/srv/licence:/l:ro"]`:     "",
		`"node_files": ["/srv/licence"]`:           "allowed_node_files",
		`"node_files": ["/usr"]`:                   "is a directory",
		`"publish": ["53:1/udp", "[::1]:8000:80"]`: "",
		`"publish": ["53:53"]`:                     `{ allowed_publish = ["53/tcp"] }`,
		`"publish": ["8010-8011:80-81"]`:           `"8011/tcp"`,
		`"publish": ["8000"]`:                      "not valid",
		`"shm_size": "much"`:                       "not a valid size",
		`"ulimits": {"files": "1"}`:                "not a valid limit",
		`"hostname": "a b"`:                        "not a valid host name",
		`"extra_hosts": {"a": "b"}`:                "neither an IP address",
	} {
		spec := sdk.InstanceSpec{Config: json.RawMessage(waitsWith(attributes))}
		err := open.driver.CheckWorkload(t.Context(), spec)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", attributes, err, want)
		}
		if closed.driver.CheckWorkload(t.Context(), spec) == nil {
			t.Errorf("a target without lists allows %s", attributes)
		}
	}
}

func TestPublishedPortLeadsToTheInstance(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, `, "allowed_publish": ["7070", "7070/udp"]`)
	config := `{"command": ["httpd", "-f", "-p", "80", "-h", "/etc"], "publish": ["7070:80", "7070:53/udp"]}`
	spec, task := r.spec(config), r.spec(config)
	spec.Ports = []sdk.Port{{Name: "http", Number: 80}}
	routed := r.create(spec).Addresses["http"]
	host, _, _ := net.SplitHostPort(routed)
	for _, address := range []string{routed, net.JoinHostPort(host, "7070")} {
		waittest.Until(t, "the instance answers at "+address, func() bool {
			_, err := get(t.Context(), address+"/hostname?")
			return err == nil
		})
	}
	udp := r.container(spec.ID).NetworkSettings.Ports[network.MustParsePort("53/udp")]
	if len(udp) == 0 || udp[0].HostPort != "7070" {
		t.Errorf("UDP is published at %v", udp)
	}
	task.Command = []string{"sleep", "3600"}
	r.create(task)
}

func TestEmptyVolumeIsFilledOnce(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	name := engine.Local("filled:1")
	_, err := engine.Busybox(t.Context(), name, []dockertest.File{
		{Path: "site/page", Data: []byte("image "), Mode: 0o644}, {Path: "other/page", Mode: 0o644},
	})
	if err != nil {
		t.Fatal(err)
	}
	volumes := []sdk.Volume{{Path: "/site", Source: t.TempDir(), Managed: true}, {Path: "/other", Source: t.TempDir()}}
	for range 2 {
		spec := r.spec(waitsWith(`"fill_volumes": true`))
		spec.Artifact, spec.Volumes = r.pin(name), volumes
		r.create(spec)
		r.exec(spec.ID, "sh", "-c", "echo -n x >> /site/page")
		err := r.driver.Destroy(t.Context(), spec.ID, 0)
		if err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile(filepath.Join(volumes[0].Source, "page"))
	if string(page) != "image xx" {
		t.Errorf("the volume has %q: %v", page, err)
	}
	others, _ := os.ReadDir(volumes[1].Source)
	if len(others) > 0 {
		t.Errorf("the operator's directory has got %v", others)
	}
}
