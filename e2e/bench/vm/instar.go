package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/node"
)

const declaration = `variable "version" {}
service "bench" {
  count = %d
  env   = { VERSION = var.version }
  artifact { source = %q }
  resources { memory = "160MiB" }
  compute "libvirt" {
    command     = ["sh", "-c", "echo ok >index.html; exec httpd -f -p ${port.http}"]
    kernel_args = %q
  }
  port "http" { number = %d }
  health "http" {
    interval    = %q
    timeout     = %q
    healthy_for = "1ms"
    failures    = 100
  }
  rollout { bake = "0s" }
}
`

// instar is an instard with the driver libvirt and one service.
type instar struct {
	hypervisor     *hypervisor.Hypervisor
	node           *node.Node
	count, version int
}

func (b *instar) path(name string) string { return filepath.Join(b.hypervisor.Dir, name) }

// start returns when the first revision runs.
func (b *instar) start(ctx context.Context, repository string) error {
	image, err := b.hypervisor.MakeImage(ctx)
	if err != nil {
		return err
	}
	for name, text := range map[string]string{
		"instard.hcl": b.hypervisor.Target(),
		"bench.hcl":   fmt.Sprintf(declaration, b.count, image, hypervisor.KernelArgs, guestPort, checkEvery, checkTimeout),
	} {
		if err := os.WriteFile(b.path(name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	b.node, err = node.Start(ctx, node.Options{
		Bin: filepath.Join(repository, "build/bin"), DataDir: b.path("d"), Config: b.path("instard.hcl"),
	})
	if err != nil {
		return err
	}
	return b.replace(ctx)
}

func (b *instar) stop() error {
	if b.node == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return b.node.Teardown(ctx)
}

// replace applies the next revision, and waits until the previous one is gone.
func (b *instar) replace(ctx context.Context) error {
	b.version++
	if out, err := b.node.CLI(ctx, "apply", "-yes", b.path("bench.hcl"),
		"-var", fmt.Sprint("version=", b.version)); err != nil {
		return fmt.Errorf("apply: %w\n%s", err, out)
	}
	return await(ctx, 50*time.Millisecond, func() bool {
		page, err := b.node.API.Instances(ctx, client.List{Service: "bench", Limit: 1000})
		return err == nil && len(page.Items) == b.count
	})
}
