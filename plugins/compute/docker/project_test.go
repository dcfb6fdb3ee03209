package docker_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
)

func (r *rig) hasBridge(project string) bool {
	bridge := sdk.ProjectBridge(r.req.Cluster, project)
	return exec.Command("nsenter", "--net="+r.e.Namespace(), "ip", "link", "show", bridge).Run() == nil
}

func TestProjectHasItsNetwork(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	specs := []sdk.InstanceSpec{r.spec(waits), r.spec(waitsWith(`"networks": ["bridge"]`))}
	var group sync.WaitGroup
	for _, spec := range specs {
		spec.Project, spec.DNS, spec.Ports = "shop", "240.76.0.9", []sdk.Port{{Name: "http"}}
		group.Go(func() {
			i, err := r.driver.Create(t.Context(), spec)
			if err != nil || i.IP == "" || !strings.HasPrefix(i.Addresses["http"], "127.0.0.1:") {
				t.Errorf("Create: %+v, %v", i, err)
			}
		})
	}
	group.Wait()

	c := r.container(specs[1].ID)
	name := string(c.HostConfig.NetworkMode)
	joined := c.NetworkSettings.Networks[name]
	routes := r.exec(specs[1].ID, "busybox", "ip", "route")
	if !strings.Contains(routes, "default via "+joined.Gateway.String()) || len(c.HostConfig.DNS) != 1 {
		t.Errorf("the name servers are %v, and the routes:\n%s", c.HostConfig.DNS, routes)
	}
	for _, network := range []string{name, joined.NetworkID[:12]} {
		_, err := r.driver.Create(t.Context(), r.spec(waitsWith(`"networks": ["`+network+`"]`)))
		wantCode(t, err, sdk.CodeInvalidConfig)
	}

	for n, spec := range specs {
		r.succeed(r.driver.Destroy(t.Context(), spec.ID, 0))
		if has := r.hasBridge("shop"); has != (n == 0) {
			t.Errorf("after %d of 2 instances, the bridge exists: %v", n+1, has)
		}
	}

	failing := r.spec(`{"command": ["/no-such-program"]}`)
	failing.Project = "shop"
	r.refused(failing, "command")
	if r.hasBridge("shop") {
		t.Error("a failed Create leaves the bridge")
	}
}

// foreign starts a container as Compose does.
func (r *rig) foreign(name string, host container.HostConfig) string {
	r.Helper()
	host.NetworkMode = "none"
	made, err := r.e.API.ContainerCreate(r.Context(), client.ContainerCreateOptions{
		Name: r.req.Cluster + name, HostConfig: &host, Config: &container.Config{
			Image: image, Volumes: map[string]struct{}{"/anonymous": {}},
			Labels: map[string]string{"com.docker.compose.project": r.req.Cluster, "com.docker.compose.service": name},
		},
	})
	r.succeed(err)
	_, err = r.e.API.ContainerStart(r.Context(), made.ID, client.ContainerStartOptions{})
	r.succeed(err)
	r.Cleanup(func() {
		_, err := r.e.API.ContainerRemove(context.Background(), made.ID,
			client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
		r.succeed(err)
	})
	return made.ID
}

func TestFindVolumeNamesForeignWriters(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r, root := newRig(t, engine, ""), t.TempDir()
	data, link := filepath.Join(root, "data"), filepath.Join(t.TempDir(), "link")
	r.succeed(errors.Join(os.MkdirAll(data+"/wal", 0o700), os.Symlink(data, link)))
	_, err := engine.API.VolumeCreate(t.Context(), client.VolumeCreateOptions{
		Name: r.req.Cluster, DriverOpts: map[string]string{"type": "none", "o": "bind", "device": data},
	})
	r.succeed(err)

	for name, bind := range map[string]string{
		"link": link + ":/d", "parent": root + ":/d", "part": data + "/wal:/d", "volume": r.req.Cluster + ":/d",
		"reader": data + ":/d:ro", "sibling": data + "2:/d",
	} {
		r.foreign(name, container.HostConfig{Binds: []string{bind}})
	}
	for _, policy := range []container.RestartPolicyMode{"always", "unless-stopped"} {
		id := r.foreign(string(policy),
			container.HostConfig{Binds: []string{data + ":/d"}, RestartPolicy: container.RestartPolicy{Name: policy}})
		_, err := engine.API.ContainerStop(t.Context(), id, client.ContainerStopOptions{Timeout: new(int)})
		r.succeed(err)
	}
	own := r.spec(waits)
	own.Volumes = []sdk.Volume{{Path: "/d", Source: data}}
	r.create(own)

	const all = "always link parent part volume"
	for query, want := range map[sdk.VolumeQuery]string{
		{Source: data}: all, {Source: link}: all, {Source: "engine:" + r.req.Cluster}: all,
		{Project: r.req.Cluster, Service: "reader", Path: "/anonymous"}:         "reader",
		{Project: r.req.Cluster, Service: "unless-stopped", Path: "/anonymous"}: "",
	} {
		found, err := r.driver.FindVolume(t.Context(), query)
		var writers []string
		for _, w := range found.Writers {
			writers = append(writers, w.Service)
		}
		if err != nil || found.Dir == "" || strings.Join(writers, " ") != want {
			t.Errorf("%+v: %+v, %v; want the writers %q", query, found, err, want)
		}
	}
	_, err = r.driver.FindVolume(t.Context(), sdk.VolumeQuery{Source: "engine:missing"})
	wantCode(t, err, sdk.CodeNotFound)
}

func TestDescribeImage(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r, other := newRig(t, engine, ""), newRig(t, quiet, "")
	local := r.pinVariant("described:1", "EXPOSE 7001-7002 80 53/udp", "VOLUME /data/")
	archive, err := other.driver.Resolve(t.Context(), sdk.Artifact{Source: r.saveImage(local.Digest)})
	r.succeed(err)

	registry := startRegistry(t, engine, false)
	_, err = registry.Push(t.Context(), engine, local.Digest, "described:1")
	r.succeed(err)
	source, _, err := registry.PushIndex(t.Context(), "described:all", map[string]string{runtime.GOARCH: "described:1"})
	r.succeed(err)
	remote, err := r.driver.Resolve(t.Context(), sdk.Artifact{Source: source})
	r.succeed(err)

	want := sdk.Image{TCPPorts: []int{80, 7001, 7002}, UDPPorts: []int{53}, Volumes: []string{"/data"}}
	for artifact, at := range map[sdk.Artifact]*rig{local: r, archive: other, remote: r} {
		if got, err := at.driver.DescribeImage(t.Context(), artifact); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", artifact.Source, got, err)
		}
	}

	r.succeed(registry.Stop())
	_, err = newRig(t, engine, "").driver.DescribeImage(t.Context(), remote)
	wantCode(t, err, sdk.CodeUnavailable)
}

func TestOnlyListedServicesArePrivileged(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, `, "allowed_privileged": ["watch-*"], "allowed_node_files": ["/"]`)
	for _, attribute := range []string{
		`"privileged": true`, `"host_namespaces": ["ipc"]`, `"node_files": ["/:/host:ro"]`, `"networks": ["host"]`,
	} {
		spec := r.spec(waitsWith(attribute))
		wantCode(t, r.driver.CheckWorkload(t.Context(), spec), sdk.CodeInvalidConfig)
		spec.Service = "watch-node"
		r.succeed(r.driver.CheckWorkload(t.Context(), spec))
	}

	spec := r.spec(waitsWith(`"host_namespaces": ["pid", "uts"], "node_files": ["` + t.TempDir() + `:/host:ro"]`))
	r.refused(spec, "host_namespaces")
	spec.Service = "watch-node"
	r.create(spec)
	nameFile := fmt.Sprintf("/proc/%d/comm", os.Getpid())
	name, err := os.ReadFile(nameFile)
	r.succeed(err)
	if got := r.exec(spec.ID, "cat", nameFile); got != strings.TrimSpace(string(name)) {
		t.Errorf("the instance sees this test as %q, want %q", got, name)
	}
}

// A server that drops root can read a new volume at a path that its image lacks.
func TestNewVolumeIsReadable(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r, dir := newRig(t, engine, ""), t.TempDir()
	r.succeed(os.Chmod(dir, 0o700))
	spec := r.spec(waitsWith(`"fill_volumes": true`))
	spec.Volumes = []sdk.Volume{{Path: "/absent", Source: dir, Managed: true, Own: true}}
	r.create(spec)

	if got := r.exec(spec.ID, "ls", "-ld", "/absent"); !strings.HasPrefix(got, "drwxr-xr-x") {
		t.Errorf("the volume is %s", got)
	}
}

// Docker 20.10 cannot start a privileged container if it lacks a capability itself. Then the rollout must fail at once.
func TestPrivilegedContainer(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	for _, e := range []*dockertest.Engine{engine, startNewest(t)} {
		r := newRig(t, e, `, "allowed_privileged": ["web"]`)
		spec := r.spec(waitsWith(`"privileged": true`))
		_, err := r.driver.Create(t.Context(), spec)
		if e == engine && strings.HasPrefix(fmt.Sprint(err), "privileged: the engine lacks") {
			t.Log(err)
			continue
		}
		r.succeed(err)

		if got := r.exec(spec.ID, "sh", "-c", "busybox mount -t tmpfs none /tmp && echo mounted"); got != "mounted" {
			t.Errorf("the container cannot mount: %s", got)
		}
	}
}
