// Package build lets the user's Docker or Podman build images, and says what an image was built from.
package build

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core/platform/dockerfile"
)

// answerLimit is how long the engine may take to describe itself, or an image.
const answerLimit = 20 * time.Second

// findProgram returns docker, or else podman. Only these programs know the user's contexts and virtual machines.
func findProgram() (string, error) {
	for _, program := range []string{"docker", "podman"} {
		if _, err := exec.LookPath(program); err == nil {
			return program, nil
		}
	}
	return "", errors.New("neither docker nor podman is installed")
}

func run(ctx context.Context, out io.Writer, args ...string) error {
	program, err := findProgram()
	if err != nil {
		return err
	}

	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = out, &said
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %s (%w)", program, bytes.TrimSpace(said.Bytes()), err)
	}
	return nil
}

func ask(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()

	var out strings.Builder
	err := run(ctx, &out, args...)
	return strings.TrimSpace(out.String()), err
}

// FindImage returns the id of an image of this machine.
func FindImage(ctx context.Context, name string) (string, error) {
	return ask(ctx, "image", "inspect", "--format", "{{.Id}}", "--", name)
}

// Engine is the engine of this machine, which answers.
type Engine struct {
	Architecture string // "amd64"
	Program      string // "docker"

	flags       []string // that each build needs
	env         []string
	isOld       bool // Docker builds without BuildKit
	isPodman    bool
	hasOwnStore bool // the builder does not see the images of the engine

	lookups map[dockerfile.Image]lookup

	mu        sync.Mutex
	temporary []string // names that this command has given to images
}

func (e *Engine) hasBuildKit() bool { return !e.isOld && !e.isPodman }

func (e *Engine) removeLater(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.temporary = append(e.temporary, name)
}

// Close removes the names that only this command needed, also after an interruption. An image with another name stays.
func (e *Engine) Close(ctx context.Context) {
	if len(e.temporary) > 0 {
		_, _ = ask(context.WithoutCancel(ctx), append([]string{"rmi", "--"}, e.temporary...)...) // a failed build has none
	}
}

// FindEngine returns an error if this machine cannot build.
func FindEngine(ctx context.Context) (*Engine, error) {
	text, err := ask(ctx, "version", "--format", "{{json .}}")
	if err != nil {
		return nil, err
	}
	var version struct {
		Client, Server struct{ Version, Arch, OsArch string } // only Podman has OsArch
	}
	if err := json.Unmarshal([]byte(text), &version); err != nil {
		return nil, fmt.Errorf("read the version of the engine: %w", err)
	}

	e := &Engine{Architecture: version.Server.Arch, env: os.Environ(), lookups: map[dockerfile.Image]lookup{}}
	e.Program, _ = findProgram() // it has answered
	if platform := cmp.Or(version.Server.OsArch, version.Client.OsArch); platform != "" {
		e.Architecture, e.isPodman = path.Base(platform), true
		e.flags = []string{"--format", "docker"} // the default has no HEALTHCHECK
		return e, nil
	}

	e.chooseBuilder(ctx, version.Client.Version)
	return e, nil
}

// chooseBuilder makes Docker use BuildKit where it can, as Compose does.
func (e *Engine) chooseBuilder(ctx context.Context, version string) {
	choice := os.Getenv("DOCKER_BUILDKIT")
	if isWanted, err := strconv.ParseBool(choice); err == nil && !isWanted {
		e.isOld = true
		return
	}

	first, _, _ := strings.Cut(version, ".")
	if major, err := strconv.Atoi(first); err == nil && major < 23 { // it has BuildKit, but not as its default
		e.env = append(e.env, "DOCKER_BUILDKIT=1")
		return
	}

	// Another builder would keep the image to itself, and an attestation would give it a new id in each build.
	if _, err := ask(ctx, "buildx", "version"); err != nil {
		e.isOld = true
		return
	}
	e.flags, e.env = []string{"--load"}, append(e.env, "BUILDX_NO_DEFAULT_ATTESTATIONS=1")

	// `docker build` uses the engine's builder, unless this variable names another one.
	if os.Getenv("BUILDX_BUILDER") != "" {
		builder, err := ask(ctx, "buildx", "inspect")
		e.hasOwnStore = err == nil && !engineDriverRE.MatchString(builder)
	}
}

var engineDriverRE = regexp.MustCompile(`(?m)^Driver:\s+docker\s*$`)
