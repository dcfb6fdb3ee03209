package derive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

const (
	shell = "/bin/sh"

	// The limits of the container.
	maxMemory    = 2 << 30
	maxProcesses = 1024
	cpuPeriod    = 100_000 // microseconds; the quota is the same, so it gets one processor

	cleanUpTimeout = 30 * time.Second
	keptOutput     = 4 << 10 // bytes
)

// Run runs a shell script as root in a container of an image, and returns the id of the result. That has the
// configuration of the parent.
func (b *Builder) Run(ctx context.Context, parent, script string) (_ string, err error) {
	config, err := b.readConfig(ctx, parent)
	if err != nil {
		return "", err
	}
	input, err := b.input(script, slices.Sorted(maps.Keys(config.Volumes)))
	if err != nil {
		return "", err
	}

	if err := b.remove(ctx, b.Container); err != nil {
		return "", err
	}
	id, err := b.create(ctx, parent, config)
	if err != nil {
		return "", fmt.Errorf("create a container: %w", err)
	}
	defer func() { err = errors.Join(err, b.remove(ctx, id)) }()

	if err := b.execute(ctx, id, input); err != nil {
		return "", err
	}
	return b.commit(ctx, id, config)
}

// readConfig returns the configuration of an image in the form that a commit takes.
func (b *Builder) readConfig(ctx context.Context, image string) (*container.Config, error) {
	found, err := b.API.ImageInspect(ctx, image)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(found.Config)
	if err != nil {
		return nil, err
	}

	config := &container.Config{}
	return config, json.Unmarshal(data, config)
}

// create sets only what the parent sets, too: a commit takes from the container what the parent leaves empty.
func (b *Builder) create(ctx context.Context, image string, parent *container.Config) (string, error) {
	config := &container.Config{
		Image: image, Entrypoint: []string{""}, Cmd: []string{shell}, OpenStdin: true, StdinOnce: true,
	}
	if parent.User != "" {
		config.User = "0:0"
	}
	if parent.Healthcheck != nil && len(parent.Healthcheck.Test) > 0 {
		config.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	}
	host := &container.HostConfig{
		NetworkMode: container.NetworkMode(b.Network), LogConfig: container.LogConfig{Type: "none"},
		CapDrop: []string{"NET_RAW", "MKNOD"}, SecurityOpt: []string{"no-new-privileges"},
		Resources: container.Resources{
			Memory: maxMemory, PidsLimit: new(int64(maxProcesses)), CPUPeriod: cpuPeriod, CPUQuota: cpuPeriod,
		},
	}

	// A cancelled request could still create the container, and its id would be lost.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	created, err := b.API.ContainerCreate(ctx,
		client.ContainerCreateOptions{Name: b.Container, Config: config, HostConfig: host})
	return created.ID, err
}

// execute gives the shell of a container its input, and waits for its end.
func (b *Builder) execute(ctx context.Context, id, input string) error {
	link, err := b.API.ContainerAttach(ctx, id,
		client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true})
	if err != nil {
		return fmt.Errorf("attach to the container: %w", err)
	}
	defer link.Close()
	defer context.AfterFunc(ctx, link.Close)()

	if _, err := b.API.ContainerStart(ctx, id, client.ContainerStartOptions{}); err != nil {
		if strings.Contains(err.Error(), shell) { // engines have no code for it
			return errors.New("the image has no package manager that can run: it lacks " + shell)
		}
		return fmt.Errorf("start the container: %w", err)
	}
	go func() { _, _ = io.WriteString(link.Conn, input) }() // if the shell ends early, its exit code tells

	var end tail
	output := io.MultiWriter(&end, b.Log)
	if _, err := stdcopy.StdCopy(output, output, link.Reader); err != nil {
		return fmt.Errorf("read the output of the container: %w", err)
	}

	wait := b.API.ContainerWait(ctx, id, client.ContainerWaitOptions{})
	select {
	case err := <-wait.Error:
		return fmt.Errorf("wait for the container: %w", err)
	case result := <-wait.Result:
		return end.explain(result.StatusCode)
	}
}

// commit makes an image of a container, and checks that it starts like its parent.
func (b *Builder) commit(ctx context.Context, id string, parent *container.Config) (string, error) {
	made, err := b.API.ContainerCommit(ctx, id,
		client.ContainerCommitOptions{Config: parent, Comment: "packages upgraded by instar"})
	if err != nil {
		return "", fmt.Errorf("commit the container: %w", err)
	}
	config, err := b.readConfig(ctx, made.ID)
	if err != nil {
		return "", err
	}

	// An image without any command gets the shell. Its services name their own, which replaces that.
	if len(parent.Cmd)+len(parent.Entrypoint) == 0 {
		config.Cmd = parent.Cmd
	}
	if changed := differences(parent, config); len(changed) > 0 {
		_, err := b.API.ImageRemove(ctx, made.ID, client.ImageRemoveOptions{})
		return "", errors.Join(err, fmt.Errorf("this engine cannot derive the image: its commit changes %s",
			strings.Join(changed, ", ")))
	}
	return "sha256:" + strings.TrimPrefix(made.ID, "sha256:"), nil
}

// differences returns the names of the fields that differ.
func differences(a, b *container.Config) (names []string) {
	x, y := reflect.ValueOf(*a), reflect.ValueOf(*b)
	for i := range x.NumField() {
		name := x.Type().Field(i).Name
		if name != "ArgsEscaped" && !reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface()) { // only for Windows
			names = append(names, name)
		}
	}
	return names
}

// remove removes a container with the anonymous volumes of its image, also after ctx has ended.
func (b *Builder) remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	_, err := b.API.ContainerRemove(ctx, name, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	if err != nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("remove container %s: %w", name, err)
	}
	return nil
}

// tail keeps the end of an output.
type tail struct{ text string }

// Write implements io.Writer.
func (t *tail) Write(data []byte) (int, error) {
	t.text += string(data)
	t.text = t.text[max(0, len(t.text)-keptOutput):]
	return len(data), nil
}

// explain returns the error for an exit code. The script exits with 1 after it has printed the reason.
func (t *tail) explain(code int64) error {
	text := strings.TrimSpace(t.text)
	last := text[strings.LastIndexByte(text, '\n')+1:]
	switch {
	case code == 0:
		return nil
	case code == 1 && last != "":
		return errors.New(last)
	}
	return fmt.Errorf("the container has exited with code %d, after the output %q", code, last)
}
