package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/e2e/lib/distro"
)

// deriving is the chapter about an image for which no fixed one is published.
type deriving struct{ *distro.Site }

// performDeriving runs that chapter in a cluster of its own, with a private engine.
func performDeriving(ctx context.Context, bin string) (err error) {
	if missing := distro.Missing(); missing != "" {
		fmt.Printf("\nThe chapter about derived images is left out: it needs %s.\n", missing)
		return nil
	}
	fmt.Println("\nSecond chapter: no fixed image is published. The first time, making a Debian image takes a minute.")
	site, err := distro.Start(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.Stop()) }()

	d := deriving{site}
	return perform(ctx, bin, d.configure, []scene{
		{"A shop opens in a Debian image", d.deploy},
		{"Customers come, and stay through all that follows", openPatched},
		{"An advisory comes for a package of the image", d.learn},
		{"The apt repository gets the fix, and instar derives an image with it", d.patch},
		{"The unchanged declaration keeps the patch", d.apply},
		{"Did a customer notice?", judgePatch},
		{"The proof", func(ctx context.Context, s *stage) error { return s.prove(ctx, distro.Vulnerability) }},
	}, func(*stage) error { return nil })
}

// configure returns the configuration of node i. The nodes share the engine, as they share the machine.
func (d deriving) configure(i int) string {
	return targets(i) + fmt.Sprintf(`compute "docker" "local" {
  endpoint   = %q
  address    = %q
  port_range = "2%[3]d000-2%[3]d999"
}
derive "docker" {
  env = { APT_SOURCES = %[4]q }
}
`, d.Engine.Endpoint, d.Engine.Address, i, d.Sources())
}

func (d deriving) deploy(ctx context.Context, s *stage) error {
	if err := s.build(ctx, "patched.mod"); err != nil {
		return err
	}
	if _, err := d.Shell(ctx, `cp "$1" .`, filepath.Join(s.repository, "build/patching/shop")); err != nil {
		return err
	}
	if err := d.Build(ctx, "instar.invalid/shop:1", "FROM "+distro.Image, "COPY shop /", "USER nobody"); err != nil {
		return err
	}
	return d.apply(ctx, s)
}

func (deriving) apply(ctx context.Context, s *stage) error {
	return s.must(ctx, "apply", "-yes", "examples/deriving/image.hcl", "-var", "listen="+s.shop)
}

func (deriving) learn(ctx context.Context, s *stage) error {
	path := filepath.Join(s.dir, "debian.json")
	if err := os.WriteFile(path, []byte(distro.Advisory), 0o600); err != nil {
		return err
	}
	return s.learn(ctx, path, distro.Vulnerability)
}

func (d deriving) patch(ctx context.Context, s *stage) error {
	if err := d.Publish(ctx, "2"); err != nil {
		return err
	}
	return s.patch(ctx, distro.Vulnerability)
}
