package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/images"
	"github.com/instarhq/instar/sdk/kit/retry"
)

//go:embed shop
var project embed.FS

// repository is the place of the backups in the printed commands. A temporary folder stands for it.
const repository = "/mnt/backups"

// patience is the time limit of a command, and of a wait.
const patience = 6 * time.Minute

// prepareLaptop writes the project's folder, and builds the image of the database.
func (s *site) prepareLaptop(ctx context.Context) error {
	if err := os.CopyFS(s.dir, project); err != nil {
		return err
	}
	if err := s.write("password", "only for this demo\n"); err != nil {
		return err
	}
	return images.LoadPostgres(ctx, s.machines[laptop].Engine, "EXPOSE 5432")
}

func (s *site) write(name, text string) error {
	return os.WriteFile(filepath.Join(s.dir, "shop", name), []byte(text), 0o600)
}

// build makes an image of the shop on the laptop, and sets its tag in .env.
func (s *site) build(ctx context.Context, tag string) error {
	bin, err := images.PostgresPrograms()
	if err != nil {
		return err
	}
	files, err := images.InstalledFiles([]string{bin + "psql", bin + "pg_isready"})
	if err != nil {
		return err
	}

	web, err := os.ReadFile(filepath.Join(s.bin, "web"))
	if err != nil {
		return err
	}
	files = append(files, images.Script("bin/web", string(web)))

	err = fs.WalkDir(project, "shop/scripts", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := project.ReadFile(path)
		files = append(files, images.Script("bin/"+entry.Name(), string(text)))
		return err
	})
	if err != nil {
		return err
	}

	if err := images.Load(ctx, s.machines[laptop].Engine, "shop:"+tag, files, "ENV RELEASE="+tag); err != nil {
		return err
	}
	return s.write(".env", "REGISTRY="+images.Registry+"\nTAG="+tag+"\nDB_PASSWORD=only-for-this-demo\n")
}

// client prints a command of the client, and returns it. It runs in the project's folder, with the laptop's engine.
func (s *site) client(ctx context.Context, line string) *exec.Cmd {
	fmt.Println("\n$ instar", line)
	args := strings.Fields(strings.ReplaceAll(line, repository, filepath.Join(s.dir, "backups")))

	n := s.contact()
	command := exec.CommandContext(ctx, n.Binary("instar"), args...)
	command.Dir = filepath.Join(s.dir, "shop")
	command.Env = append(n.Environment(), "DOCKER_HOST="+s.machines[laptop].Engine.Endpoint)
	return command
}

// instar runs commands of the client until one fails.
func (s *site) instar(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		limited, cancel := context.WithTimeout(ctx, patience)
		command := s.client(limited, line)
		command.Stdout, command.Stderr = os.Stdout, os.Stdout

		err := errors.Join(command.Run(), limited.Err())
		cancel()
		if err != nil {
			return fmt.Errorf("instar %s: %w", line, err)
		}
	}
	return nil
}

// check runs cluster check, and prints and returns its findings about a node; without a name, about the whole cluster.
func (s *site) check(ctx context.Context, name string) (findings []core.Risk, err error) {
	out, exit := s.client(ctx, "cluster check -o json").Output() // it also fails for a critical finding
	var check core.ClusterCheck
	if err := json.Unmarshal(out, &check); err != nil {
		return nil, fmt.Errorf("instar cluster check: %w", errors.Join(exit, err))
	}

	for _, risk := range check.Risks {
		if risk.Node == name {
			fmt.Printf("%s  %s  %s\n", name, risk.Severity, risk.Message)
			findings = append(findings, risk)
		}
	}
	return findings, nil
}

// awaitRedundancy waits until cluster check warns of the loss of no node.
func (s *site) awaitRedundancy(ctx context.Context) error {
	return await(ctx, "a cluster that can lose any node", func() error {
		check, err := s.contact().API.ClusterCheck(ctx)
		for _, risk := range check.Risks {
			if risk.Node != "" && risk.Severity != core.SeverityNotice {
				err = errors.Join(err, fmt.Errorf("%s: %s", risk.Node, risk.Message))
			}
		}
		return err
	})
}

// await polls until check returns nil. It does so slowly, because the machines need the processor.
func await(ctx context.Context, what string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for {
		err := check()
		if err == nil {
			return nil
		}
		if cause := retry.Pause(ctx, 250*time.Millisecond); cause != nil {
			return fmt.Errorf("waiting for %s: %w: %w", what, cause, err)
		}
	}
}
