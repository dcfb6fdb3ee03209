package drivers

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// TestDockerDriftIsReplaced changes containers by hand. instar replaces each of them.
func TestDockerDriftIsReplaced(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	c.Image = shopWithShell(c)
	c.Must(c.Args(0, "read_only=false")...)
	for what, change := range map[string]func(id string) error{
		"docker update": func(id string) error {
			_, err := c.Engine.API.ContainerUpdate(t.Context(), id, mobyclient.ContainerUpdateOptions{
				Resources: &container.Resources{CPUShares: 77},
			})
			return err
		},
		"docker exec": func(id string) error {
			return execInContainer(c, id, "sh", "-c", "busybox cp /shop /new && echo >>/new && mv /new /shop")
		},
	} {
		before := c.Serving()
		list := containers(c)
		if len(list) != 2 {
			t.Fatalf("%d containers before %s, want 2", len(list), what)
		}
		changed := list[0].Labels["instar.instance"]
		if err := change(list[0].ID); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		c.Await("the instance that was changed by "+what+" is replaced", func() bool {
			now := c.Serving()
			_, there := now[changed]
			return !there && len(now) == 2
		})
		kept := 0
		for id := range c.Serving() {
			if _, was := before[id]; was {
				kept++
			}
		}
		if kept != 1 {
			t.Errorf("%d of the instances before %s are left, want the unchanged one", kept, what)
		}
		c.Settled(what)
	}
}

// TestDockerInUse runs commands in all containers, which replaces nothing. Then it changes all of them at the same
// time. No request fails (I10).
func TestDockerInUse(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	c.Image = shopWithShell(c)
	c.Must(c.Args(0, "read_only=false")...)
	customers := c.Customers(0.3)
	before := c.Serving()
	for range 2 {
		for _, one := range containers(c) {
			harness.FailOn(t, execInContainer(c, one.ID, "sh", "-c", "ls / >/data.txt; echo note >>/etc/passwd"))
		}
	}
	for _, one := range containers(c) {
		_, err := c.Engine.API.ContainerUpdate(t.Context(), one.ID, mobyclient.ContainerUpdateOptions{
			Resources: &container.Resources{CPUShares: 77},
		})
		harness.FailOn(t, err)
	}
	c.Await("all that were changed are replaced", func() bool {
		now := c.Serving()
		for id := range before {
			if _, there := now[id]; there {
				return false
			}
		}
		return len(now) == len(before)
	})
	c.Settled("all were changed")
	c.Satisfied(customers.Stop())
	c.Starts.Mu.Lock()
	defer c.Starts.Mu.Unlock()
	if n := len(c.Starts.Of); n != 2*len(before) {
		t.Errorf("%d instances were made in all, want %d: one in the place of each", n, 2*len(before))
	}
}

// TestDockerOrphansAreRemoved starts an unknown container of the cluster while instard is down. Requests still work
// (I9). After its start, instard removes this container, and no container of others.
func TestDockerOrphansAreRemoved(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	c.Must(c.Args(0)...)
	customers := c.Customers(0.3)
	harness.FailOn(t, c.Node.Kill())
	instance := containers(c)[0]
	name, id := strings.TrimPrefix(instance.Names[0], "/"), instance.Labels["instar.instance"]
	labels := func(changes map[string]string) map[string]string {
		all := maps.Clone(instance.Labels)
		maps.Copy(all, changes)
		return all
	}
	orphan := runContainer(c, strings.Replace(name, id, "shop-orphan", 1),
		labels(map[string]string{"instar.instance": "shop-orphan"}))
	others := []string{
		runContainer(c, "mine", nil),
		runContainer(c, "copied", labels(nil)), // like an image that was created from an instance
		runContainer(c, "instar-shop-other-00000000",
			labels(map[string]string{"instar.instance": "shop-other", "instar.cluster": "another"})),
	}
	from, _ := customers.Count()
	c.Await("100 customers were served without a control plane", func() bool {
		now, _ := customers.Count()
		return now >= from+100
	})
	harness.FailOn(t, c.Node.Start(t.Context()))
	running := func(id string) bool {
		got, err := c.Engine.API.ContainerInspect(t.Context(), id, mobyclient.ContainerInspectOptions{})
		return err == nil && got.Container.State.Running
	}
	c.Await("the orphan is gone", func() bool { return !running(orphan) })
	for _, other := range others {
		if !running(other) {
			t.Errorf("container %s does not belong to instar, and has ended", other)
		}
		if _, err := c.Engine.API.ContainerRemove(t.Context(), other,
			mobyclient.ContainerRemoveOptions{Force: true}); err != nil {
			t.Error(err)
		}
	}
	if _, there := c.Serving()[id]; !there {
		t.Errorf("instance %s did not live on", id)
	}
	forget(c.Starts, "", id) // the test has started containers of this instance
	c.Settled("instard came back")
	c.Satisfied(customers.Stop())
	c.Hold(judge.Enough)
	c.Hold(judge.All)
}

func containers(c *harness.DockerCluster) []container.Summary {
	c.Helper()
	list, err := c.Engine.API.ContainerList(c.Context(), mobyclient.ContainerListOptions{})
	harness.FailOn(c.T, err)
	return list.Items
}

// runContainer starts a container of the shop image without instar.
func runContainer(c *harness.DockerCluster, name string, labels map[string]string) string {
	c.Helper()
	made, err := c.Engine.API.ContainerCreate(c.Context(), mobyclient.ContainerCreateOptions{
		Name: name, Config: &container.Config{Image: c.Image, Cmd: []string{"-listen", ":8080"}, Labels: labels},
	})
	harness.FailOn(c.T, err)
	if _, err := c.Engine.API.ContainerStart(c.Context(), made.ID, mobyclient.ContainerStartOptions{}); err != nil {
		c.Fatal(err)
	}
	return made.ID
}

// execInContainer runs a command as root in a container, and waits for its end.
func execInContainer(c *harness.DockerCluster, id string, command ...string) error {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	made, err := c.Engine.API.ExecCreate(ctx, id, mobyclient.ExecCreateOptions{
		User: "0", Cmd: command, AttachStdout: true, AttachStderr: true,
	})
	if err != nil {
		return err
	}
	attached, err := c.Engine.API.ExecAttach(ctx, made.ID, mobyclient.ExecAttachOptions{})
	if err != nil {
		return err
	}
	defer attached.Close()
	said, err := io.ReadAll(attached.Reader)
	if err == nil && len(said) > 0 {
		err = errors.New(string(said))
	}
	return err
}

// shopWithShell creates an image of the shop that contains a shell.
func shopWithShell(c *harness.DockerCluster) string {
	c.Helper()
	shop, err := os.ReadFile(c.Program)
	harness.FailOn(c.T, err)
	const name = "instar/shop-shell:1"
	if _, err := c.Engine.Busybox(c.Context(), name, []dockertest.File{{Path: "shop", Data: shop, Mode: 0o755}},
		`ENTRYPOINT ["/shop"]`); err != nil {
		c.Fatal(err)
	}
	return name
}
