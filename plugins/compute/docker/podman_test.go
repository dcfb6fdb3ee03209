package docker_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
)

// startPodman starts a Podman engine for the test.
func startPodman(t *testing.T, registries ...*dockertest.Registry) *dockertest.Engine {
	t.Helper()
	podman, err := dockertest.StartPodman(context.Background(), registries...)
	if err != nil {
		t.Fatalf("start Podman: %v", err)
	}
	t.Cleanup(func() {
		if err := podman.Stop(); err != nil {
			t.Errorf("Podman leaves something behind: %v", err)
		}
	})
	return podman
}

// TestPodman runs the life cycle of an instance with Podman's compatible socket.
func TestPodman(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	needEngine(t)
	podman := startPodman(t)
	name := podman.Local(image)
	if _, err := podman.Busybox(context.Background(), name, nil, `CMD ["sleep", "3600"]`); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, podman, "")
	r.pinned = r.pin(name)
	w := r.watch()
	spec := r.spec(`{"command": ["sh", "-c", "echo $INSTAR_INSTANCE >/tmp/index.html; cat /etc/site.conf; trap 'exit ` +
		`0' TERM; httpd -f -p $INSTAR_PORT_HTTP -h /tmp & wait"]}`)
	spec.Ports = []sdk.Port{{Name: "http"}}
	spec.Mounts = []sdk.Mount{{Path: "etc/site.conf", Data: []byte("mounted\n")}}
	first := r.create(spec)
	r.answers(first)
	r.printed(spec.ID, "mounted")
	if again := r.create(spec); !again.Created.Equal(first.Created) || again.Fingerprint != first.Fingerprint ||
		len(r.containers()) != 1 {
		t.Errorf("a repeated Create gives %+v, want %+v", again, first)
	}
	w.saw(t, "the instance", func(i sdk.Instance) bool { return i.ID == spec.ID && i.State == sdk.StateRunning })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var sample sdk.Usage
	_ = r.driver.Usage(ctx, time.Second, func(list []sdk.Usage) error { // ends with ctx
		for _, u := range list {
			if u.ID == spec.ID {
				sample = u
				cancel()
			}
		}
		return nil
	})
	if sample.CPUNanos == 0 || sample.At.IsZero() {
		t.Errorf("usage is %+v", sample)
	}
	r.exec(spec.ID, "sh", "-c", "busybox cp /bin/busybox /bin/new && echo >>/bin/new && mv /bin/new /bin/busybox")
	w.saw(t, "the change", func(i sdk.Instance) bool { return i.ID == spec.ID && i.Fingerprint != first.Fingerprint })
	r.shut()
	r.open()
	if i := r.inspect(spec.ID); i.State != sdk.StateRunning || i.Addresses["http"] != first.Addresses["http"] {
		t.Errorf("to a fresh driver it is %+v", i)
	}
	w = r.watch()
	w.saw(t, "the instance", func(i sdk.Instance) bool { return i.ID == spec.ID })
	if err := r.driver.Destroy(t.Context(), spec.ID, 5*time.Second); err != nil {
		t.Fatalf("Destroy: %v", err)
	}
	w.saw(t, "its end", func(i sdk.Instance) bool { return i.ID == spec.ID && i.State == sdk.StateDestroyed })
	if names := r.containers(); len(names) > 0 {
		t.Errorf("left: %v", names)
	}
	t.Run("port_range", func(t *testing.T) { publishFromARange(t, podman, name) })
}

// publishFromARange creates an instance for each port of a range concurrently, and then one too many.
func publishFromARange(t *testing.T, podman *dockertest.Engine, image string) {
	r := newRig(t, podman, `, "port_range": "31000-31001"`)
	r.pinned = r.pin(image)
	create := func() (sdk.Instance, error) {
		spec := r.spec(
			`{"command": ["sh", "-c", "echo $INSTAR_INSTANCE >/tmp/index.html; exec httpd -f -p $INSTAR_PORT_HTTP -h /tmp"]}`)
		spec.Ports = []sdk.Port{{Name: "http"}}
		return r.driver.Create(t.Context(), spec)
	}
	var group sync.WaitGroup
	made := [2]sdk.Instance{}
	for n := range made {
		group.Go(func() {
			var err error
			made[n], err = create()
			if err != nil {
				t.Errorf("Create: %v", err)
			}
		})
	}
	group.Wait()
	var addresses []string
	for _, i := range &made {
		r.answers(i)
		addresses = append(addresses, i.Addresses["http"])
	}
	slices.Sort(addresses)
	if want := []string{podman.Address + ":31000", podman.Address + ":31001"}; !slices.Equal(addresses, want) {
		t.Errorf("ports are published at %v, want %v", addresses, want)
	}
	_, err := create()
	wantCode(t, err, sdk.CodeUnavailable)
}

// TestEventsWithoutLabels uses events of Podman before 4.3, which name an ended container without its labels.
func TestEventsWithoutLabels(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		docker.ContainerName("main", "web-1"): "c0ffee", docker.ContainerName("other", "web-1"): "", "web-1": "",
		"instar-web-1": "",
	} {
		died := events.Message{
			Type: events.ContainerEventType, Action: "died",
			Actor: events.Actor{ID: "c0ffee", Attributes: map[string]string{"name": name}},
		}
		if got := docker.ContainerOf(died, "main"); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// TestIsEntry checks the event names of dockerd and Podman.
func TestIsEntry(t *testing.T) {
	t.Parallel()
	for action, want := range map[string]bool{
		"exec_create: sh": true, "exec_start: sh": true, "exec_die": true, "exec": true, "copy": true, "extract-to-dir": true,
		"start": false, "exec_died": false, "archive-path": false,
	} {
		if got := docker.IsEntry(events.Message{Action: events.Action(action)}); got != want {
			t.Errorf("%s: %t, want %t", action, got, want)
		}
	}
}
