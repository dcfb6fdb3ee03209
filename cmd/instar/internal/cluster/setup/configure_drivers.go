package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"debug/elf"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

func driverFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: "driver", KeepSpace: true,
		Usage: "send the binary `FILE`, named instar-KIND-NAME[_…], and pin it in DIR; repeat it for each architecture",
	}
}

var (
	binaryName  = regexp.MustCompile(`^instar-(compute|traffic|metrics)-([a-z0-9-]+)($|[_.])`)
	validDigest = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// binary is the program of a driver. The client never starts it.
type binary struct {
	source    string
	content   []byte
	digest    string
	processor string // as uname prints it; empty: it is not an ELF file
}

func newBinary(source string, content []byte) binary {
	b := binary{source: source, content: content, digest: fmt.Sprintf("%x", sha256.Sum256(content))}
	if file, err := elf.NewFile(bytes.NewReader(content)); err == nil {
		b.processor = strings.ToLower(strings.TrimPrefix(file.Machine.String(), "EM_"))
	}
	return b
}

// runsOn compares prefixes, because uname appends a variant to some names: armv7l, riscv64.
func (b binary) runsOn(m *machine) bool { return strings.HasPrefix(m.processor, b.processor) }

// readBinaries reads the files of -driver, and pins them.
func (s *session) readBinaries(dir *settings.Directory) error {
	var drivers [][2]string // kind and name
	digests, sources := map[[2]string][]string{}, map[[3]string]string{}
	for _, file := range s.c.StringSlice("driver") {
		content, err := os.ReadFile(file)
		if err != nil {
			return ui.Usage("read the driver: %v", err)
		}

		b, name := newBinary(file, content), binaryName.FindStringSubmatch(filepath.Base(file))
		if name == nil {
			return ui.Usage("%s is not named like a driver (examples: instar-traffic-acme, instar-traffic-acme_arm64)", file)
		}
		if b.processor == "" && !bytes.HasPrefix(content, []byte("#!")) {
			return ui.Usage("%s is not a program for Linux", file).WithHint("give the binary itself, not an archive")
		}

		driver, build := [2]string{name[1], name[2]}, [3]string{name[1], name[2], b.processor}
		if other := sources[build]; other != "" {
			return ui.Usage("%s and %s are the same driver for the same architecture", other, file)
		}
		sources[build], digests[driver] = file, append(digests[driver], b.digest)
		s.binaries, drivers = append(s.binaries, b), append(drivers, driver)
	}

	for _, driver := range drivers {
		if err := dir.Pin(core.DriverKind(driver[0]), driver[1], digests[driver]); err != nil {
			return err
		}
	}
	return nil
}

// findScript prints the first intact one of some binaries. The name of a binary's directory is its digest, and its time
// keeps instard from deleting it.
const findScript = `for file; do
  dir=${file%/*}
  if [ -x "$file" ] && [ "$(sha256sum <"$file" | cut -c 1-64)" = "${dir##*/}" ]; then
    touch "$dir"; printf %s "$file"; exit
  fi
done`

// sendScript writes standard input to the binary $1.
const sendScript = `dir=${1%/*}; umask 077; mkdir -p "$dir"; trap 'rm -f "$dir/.new"' EXIT
cat >"$dir/.new"
[ "$(sha256sum <"$dir/.new" | cut -c 1-64)" = "${dir##*/}" ] || { echo "it has not arrived completely" >&2; exit 1; }
chmod 755 "$dir/.new"; mv "$dir/.new" "$1"; sync "$1" "$dir" "$dir/.."`

// findBinary returns the path of a pinned binary on a machine; empty: it has none.
func (s *session) findBinary(ctx context.Context, m *machine, pin settings.Pin) (string, error) {
	script := remote.Script{Title: "look for the driver " + pin.Name, Text: findScript}
	for _, digest := range pin.Digests {
		script.Args = append(script.Args, nodesettings.In(m.config.dataDir).Binary(pin.Kind, pin.Name, digest))
	}
	return s.shell.Run(ctx, m.destination, script)
}

// supplyBinaries sends a machine the binaries that it lacks. It returns the path for each pin.
func (r *configurer) supplyBinaries(ctx context.Context, n *nodeChange) (paths []string, _ error) {
	for _, pin := range n.wanted.Pins() {
		path, err := r.supplyBinary(ctx, n, pin)
		if err != nil {
			return nil, pin.Errorf("%w", err)
		}
		paths = append(paths, path)
	}
	return paths, nil
}

func (r *configurer) supplyBinary(ctx context.Context, n *nodeChange, pin settings.Pin) (string, error) {
	// These become parts of paths.
	if err := cmp.Or(core.CheckName("kind", string(pin.Kind)), core.CheckName("driver", pin.Name)); err != nil {
		return "", err
	}
	for _, digest := range pin.Digests {
		if !validDigest.MatchString(digest) {
			return "", fmt.Errorf("%q is not a valid SHA-256, as sha256sum prints it", digest)
		}
	}

	path, err := r.findBinary(ctx, n.machine, pin)
	if err != nil || path != "" {
		return path, err
	}
	b, err := r.chooseBinary(ctx, n.machine, pin)
	if err != nil {
		return "", err
	}

	r.Say("%s: send the driver %s from %s\n", n.Name, pin.Name, b.source)
	path = nodesettings.In(n.config.dataDir).Binary(pin.Kind, pin.Name, b.digest)
	n.unused = append(n.unused, path)
	_, err = r.shell.Run(ctx, n.destination,
		remote.Script{Title: "send the driver", Text: sendScript, Args: []string{path}, Input: bytes.NewReader(b.content)})
	return path, err
}

// chooseBinary returns a pinned binary for a machine: one of the command line, or else that of another machine.
func (r *configurer) chooseBinary(ctx context.Context, m *machine, pin settings.Pin) (binary, error) {
	others := ""
	for _, b := range r.binaries {
		if !slices.Contains(pin.Digests, b.digest) {
			continue
		}
		if b.runsOn(m) {
			return b, nil
		}
		others += fmt.Sprintf(" (%s is for %s)", b.source, b.processor)
	}

	for _, other := range r.nodes {
		path, err := r.findBinary(ctx, other.machine, pin)
		if err != nil {
			return binary{}, err
		}
		if path == "" || other.processor != m.processor {
			continue
		}

		content, err := r.shell.Run(ctx, other.destination,
			remote.Script{Title: "read the driver", Text: `cat "$1"`, Args: []string{path}})
		if err != nil {
			return binary{}, err
		}
		if b := newBinary(other.Name, []byte(content)); slices.Contains(pin.Digests, b.digest) {
			r.binaries = append(r.binaries, b)
			return b, nil
		}
	}
	return binary{}, fmt.Errorf("the driver %s has no binary for %s%s; give it with -driver FILE",
		pin.Name, m.processor, others)
}

// removeUnusedBinaries removes what was sent only for the validation.
func (r *configurer) removeUnusedBinaries(ctx context.Context, nodes []*nodeChange) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	for _, n := range nodes {
		if len(n.unused) > 0 {
			script := remote.Script{Text: `for file; do rm -f "$file"; rmdir "${file%/*}" || true; done`, Args: n.unused}
			_, _ = r.shell.Run(ctx, n.destination, script) // otherwise instard removes them at a later start
		}
	}
}

func runsPin(node string, pin settings.Pin, drivers []core.Driver) bool {
	return slices.ContainsFunc(drivers, func(d core.Driver) bool {
		return d.Node == node && slices.Contains(pin.Digests, d.SHA256)
	})
}

// checkPins returns an error if a node does not use a pinned binary.
func checkPins(node string, all settings.Settings, drivers []core.Driver) error {
	for _, pin := range all.Pins() {
		if !runsPin(node, pin, drivers) {
			return fmt.Errorf("the pinned binary of the %s driver %s does not run", pin.Kind, pin.Name)
		}
	}
	return nil
}
