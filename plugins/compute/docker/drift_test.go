package docker_test

import (
	"archive/tar"
	"bytes"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk"
)

// TestDrift changes each instance by hand in a different way. Watch must report another fingerprint.
func TestDrift(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	extra := r.network("extra")
	w := r.watch()
	for what, change := range map[string]func(id, container string) error{
		"the program changed by exec": func(id, _ string) error {
			r.exec(id, "sh", "-c", "busybox cp /bin/busybox /bin/new && echo >>/bin/new && mv /bin/new /bin/busybox")
			return nil
		},
		"the program changed by copy": func(_, c string) error {
			_, err := engine.API.CopyToContainer(t.Context(), c, client.CopyToContainerOptions{
				DestinationPath: "/bin", Content: oldFile(t, "busybox"),
			})
			return err
		},
		"limits": func(_, c string) error {
			_, err := engine.API.ContainerUpdate(t.Context(), c, client.ContainerUpdateOptions{
				Resources: &container.Resources{CPUShares: 77},
			})
			return err
		},
		"a declared network taken away": func(_, c string) error {
			_, err := engine.API.NetworkDisconnect(t.Context(), extra, client.NetworkDisconnectOptions{Container: c})
			return err
		},
		"restart": func(_, c string) error {
			none := 0
			_, err := engine.API.ContainerRestart(t.Context(), c, client.ContainerRestartOptions{Timeout: &none})
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			spec := r.spec(`{"networks": ["` + extra + `"], ` + waits[1:])
			first := r.create(spec)
			if err := change(spec.ID, r.container(spec.ID).ID); err != nil {
				t.Fatal(err)
			}
			w.saw(t, "the change", func(i sdk.Instance) bool {
				return i.ID == spec.ID && i.State == sdk.StateRunning && i.Fingerprint != first.Fingerprint &&
					len(i.Drift.Changes) == 1
			})
			r.shut()
			r.open()
			if i := r.inspect(spec.ID); i.Fingerprint == first.Fingerprint {
				t.Error("a fresh driver sees no change")
			}
			if err := r.driver.Destroy(t.Context(), spec.ID, 0); err != nil {
				t.Errorf("Destroy: %v", err)
			}
			w = r.watch()
		})
	}
	if names := r.containers(); len(names) > 0 {
		t.Errorf("left: %v", names)
	}
}

// oldFile returns an archive with a file that has an old modification time.
func oldFile(t *testing.T, name string) *bytes.Buffer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, ModTime: time.Unix(1, 0)}); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &b
}

// TestNoDrift uses an instance in ordinary ways, while its program writes new files and files of the image. None of
// this is drift.
func TestNoDrift(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	extra := r.network("extra")
	busy := r.spec(`{"command": ["sh", "-c", "echo x >/early; trap 'exit 0' TERM; echo ready; while :; do echo tick ` +
		`>>/data.txt; echo tick >>/app.log; echo tick >>/etc/passwd; sleep 0.02; done"]}`)
	busy.Mounts = []sdk.Mount{{Path: "srv/deep/site.conf", Data: []byte("x")}}
	first := r.create(busy)
	r.printed(busy.ID, "ready")
	c := r.container(busy.ID).ID
	same := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if i := r.inspect(busy.ID); i.Fingerprint != first.Fingerprint || i.Drift == nil || len(i.Drift.Changes) > 0 {
			t.Errorf("%s makes it another instance", what)
		}
	}
	for range 2 {
		if got := r.exec(busy.ID, "cat", "/early"); got != "x" {
			t.Fatalf("exec printed %q", got)
		}
		same("a look around", nil)
	}
	r.exec(busy.ID, "sh", "-c", "echo debugging >/notes; rm /etc/group")
	same("files that a command writes", nil)
	_, err := engine.API.CopyToContainer(t.Context(), c, client.CopyToContainerOptions{
		DestinationPath: "/etc", Content: oldFile(t, "tool"),
	})
	same("a file that is copied into it", err)
	copied, err := engine.API.CopyFromContainer(t.Context(), c, client.CopyFromContainerOptions{SourcePath: "/etc/passwd"})
	if err == nil {
		err = copied.Content.Close()
	}
	same("a file that is copied out of it", err)
	_, err = engine.API.ContainerUpdate(t.Context(), c, client.ContainerUpdateOptions{
		Resources: &container.Resources{}, RestartPolicy: &container.RestartPolicy{Name: container.RestartPolicyAlways},
	})
	same("a restart policy", err)
	_, err = engine.API.NetworkConnect(t.Context(), extra, client.NetworkConnectOptions{
		Container: c, EndpointConfig: &network.EndpointSettings{},
	})
	same("one more network", err)
	_, err = engine.API.ContainerPause(t.Context(), c, client.ContainerPauseOptions{})
	same("a pause, as docker commit makes one", err)
	_, err = engine.API.ContainerUnpause(t.Context(), c, client.ContainerUnpauseOptions{})
	same("the end of the pause", err)
	_, err = engine.API.ContainerRename(t.Context(), c, client.ContainerRenameOptions{NewName: "mine-" + busy.ID})
	same("another name", err)
	r.shut()
	r.open()
	same("a fresh driver", nil)
}

// TestImmutable checks that every change of an immutable instance's files is drift, even by its own program.
func TestImmutable(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	w := r.watch()
	quiet := r.spec(`{"immutable": true, "tmpfs": {"/data": ""}, "command": ["sh", "-c", "echo x >/data/x; trap ` +
		`'exit 0' TERM; sleep 3600 & wait"]}`)
	quiet.Mounts = []sdk.Mount{{Path: "srv/deep/site.conf", Data: []byte("x")}}
	first := r.create(quiet)
	if i := r.inspect(quiet.ID); i.Fingerprint != first.Fingerprint {
		t.Error("the fingerprint changed although nothing has changed")
	}
	r.exec(quiet.ID, "touch", "/srv/new")
	w.saw(t, "the change", func(i sdk.Instance) bool { return i.ID == quiet.ID && i.Fingerprint != first.Fingerprint })
}

// TestExecWhileTheDriverIsAway checks that the driver finds changes that were made while it was not running.
func TestExecWhileTheDriverIsAway(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	spec := r.spec(waits)
	first := r.create(spec)
	r.shut()
	r.exec(spec.ID, "rm", "/bin/busybox")
	r.open()
	w := r.watch()
	w.saw(t, "the change", func(i sdk.Instance) bool { return i.ID == spec.ID && i.Fingerprint != first.Fingerprint })
}
