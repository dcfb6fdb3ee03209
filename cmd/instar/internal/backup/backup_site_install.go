package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/hclvalue"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/cmd/internal/rewrite"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// installEquipment adds the missing targets, allowances and drivers to this machine. It writes files with the rights of
// its user, so a token alone cannot do this.
func (s *site) installEquipment(ctx context.Context) error {
	e := &s.equipment
	if !s.c.Bool("with-targets") || e.isEmpty() {
		return nil
	}
	if err := s.checkEmpty(ctx); err != nil {
		return err
	}

	blocks, err := e.render()
	if err != nil {
		return err
	}
	path, files := s.c.String("config"), e.config.Files()
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, slices.Max(slices.Collect(maps.Keys(files))))
	}
	files[filepath.Base(path)] = slices.Concat(files[filepath.Base(path)], blocks)
	for _, a := range e.allowances {
		if err := a.addTo(files); err != nil {
			return err
		}
	}
	if _, err := nodeconfig.Parse(files); err != nil {
		return fmt.Errorf("the targets of the backup do not fit into %s: %w", path, err)
	}

	if err := s.confirmEquipment(path, blocks); err != nil {
		return err
	}

	dir := nodesettings.In(e.config.DataDir)
	for _, d := range e.drivers {
		if err := s.fetchDriver(ctx, dir, &d); err != nil {
			return err
		}
	}
	reason := cmp.Or(s.c.String("reason"), "restore of backup "+s.backup.Name)
	if err := dir.Announce(nodesettings.Content(files), userName(), reason); err != nil {
		return err
	}
	if err := s.protectCredentials(path); err != nil {
		return err
	}
	if err := e.writeFiles(filepath.Dir(path), files); err != nil {
		return err
	}
	return s.restartDaemon(dir)
}

// writeFiles writes the changed files of the configuration. To append, the user needs no right to their directory.
func (e *equipment) writeFiles(dir string, files map[string][]byte) error {
	for name, before := range e.config.Files() {
		var err error
		if added, isAppended := bytes.CutPrefix(files[name], before); !isAppended {
			err = rewrite.File(filepath.Join(dir, name), files[name], 0o600)
		} else if len(added) > 0 {
			err = appendToFile(filepath.Join(dir, name), added)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkEmpty keeps the configuration of a node that is in use, which would refuse the restore only afterwards.
func (s *site) checkEmpty(ctx context.Context) error {
	if s.begun != "" || !s.hasState {
		return nil
	}

	services, err := s.api.Services(ctx, client.List{})
	if len(services.Items) > 0 || s.equipment.config.Member != nil {
		return ui.Failed("node %s is not empty", s.node).
			WithHint("a lost cluster needs an instard that has started with a new data directory; " +
				"keep the old one, which has the volumes")
	}
	return err
}

// render writes the blocks from their values, so that nothing else of the backup's text reaches the configuration.
func (e *equipment) render() ([]byte, error) {
	file := hclwrite.NewEmptyFile()
	addBlock := func(kind string, labels ...string) *hclwrite.Body {
		file.Body().AppendNewline()
		return file.Body().AppendNewBlock(kind, labels).Body()
	}

	for _, d := range e.drivers {
		if e.pin(d.Kind, d.Name) == nil {
			addBlock("driver", string(d.Kind), d.Name).
				SetAttributeValue("sha256", cty.ListVal([]cty.Value{cty.StringVal(d.SHA256)}))
		}
	}

	for _, t := range e.targets {
		config, err := t.Decode(nil, false)
		if err != nil {
			return nil, err
		}
		var values map[string]ctyjson.SimpleJSONValue
		if err := json.Unmarshal(config, &values); err != nil {
			return nil, err
		}

		body := addBlock(string(t.Kind), t.Driver, t.Name)
		for _, name := range slices.Sorted(maps.Keys(values)) {
			body.SetAttributeRaw(name, hclvalue.Tokens(values[name].Value))
		}
	}
	return file.Bytes(), nil
}

// confirmEquipment shows the digests and the blocks, and asks. The output has no credentials, but a masked value may be
// a command. So a private file has the whole text while the question is open.
func (s *site) confirmEquipment(path string, blocks []byte) error {
	whole, err := os.CreateTemp("", "instar-targets-*.hcl")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(whole.Name()) }()
	_, err = whole.Write(blocks)
	if err := errors.Join(err, whole.Close()); err != nil {
		return err
	}

	for _, d := range s.equipment.drivers {
		s.SayErr("driver %q %q {   # version %q\n  sha256 = [%q]\n}\n", d.Kind, d.Name, d.Version, d.SHA256)
	}
	for _, t := range s.equipment.targets {
		s.printTarget(&t)
	}
	for _, a := range s.equipment.allowances {
		s.SayErr("%s %q %q {\n  %s   # added to what it allows\n}\n", a.Kind, a.Driver, a.Name, a.text())
	}

	s.SayErr("These get the rights of instard, and every lost node could write to the repository. " +
		"Compare the digests with the vendor's.\n")
	if !s.c.Bool("yes") && len(blocks) > 0 {
		s.SayErr("Until you answer, %s has the blocks without masks.\n", whole.Name())
	}
	return s.Confirm(s.c, "Install them, add the blocks to "+path+", and restart instard?")
}

func (t *savedTarget) values() nodesettings.Values {
	config, _ := t.Decode(nil, false) // render reports the error
	return nodesettings.OfTarget(t.Kind, t.Driver, config)
}

func (s *site) printTarget(t *savedTarget) {
	shown := t.values().Show(t.from.Drivers)

	s.SayErr("%s %q %q {\n", t.Kind, t.Driver, t.Name)
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		line := name + " = " + shown[name]
		if file, _ := strconv.Unquote(shown[name]); filepath.IsAbs(file) && !exists(file) {
			line += "   # not on this machine, and not in the backup"
		}
		s.SayErr("  %s\n", table.Clean(line))
	}
	s.SayErr("}\n")
}

// fetchDriver stores a binary by its digest. So the pin runs only what was confirmed.
func (s *site) fetchDriver(ctx context.Context, dir nodesettings.Dir, d *savedDriver) error {
	content, writer := io.Pipe()
	defer func() { _ = content.Close() }() // ends restic after an error
	go func() {
		_ = writer.CloseWithError(s.repository.Dump(ctx, d.from.snapshot, "/"+backupindex.DriverFile(&d.Driver), writer))
	}()

	digest, err := dir.AddBinary(d.Kind, d.Name, content)
	if err == nil && digest != d.SHA256 {
		return ui.Failed("the driver %s in the backup has the digest %s, not %s", d.Name, digest, d.SHA256).
			WithHint("the configuration is unchanged. Get the driver from its vendor: instar driver install FILE")
	}
	return err
}

// protectCredentials closes a configuration to other users before it gets credentials, unless instard is one of them.
func (s *site) protectCredentials(path string) error {
	hasCredentials := slices.ContainsFunc(s.equipment.targets, func(t savedTarget) bool {
		return len(t.values().Secrets(t.from.Drivers)) > 0
	})
	info, err := os.Stat(path)
	if err != nil || !hasCredentials || info.Mode()&0o004 == 0 {
		return err
	}

	if durable.Owner(path) != durable.Owner(s.equipment.config.DataDir) {
		s.report.Warn("%s gets credentials, and every user can read it", path)
		return nil
	}
	return os.Chmod(path, info.Mode()&^0o007)
}

// appendToFile keeps the owner, the mode and the links of a file.
func appendToFile(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // Sync reports the errors

	before, err := file.Stat()
	if err != nil {
		return err
	}
	if _, err := file.Write(text); err != nil {
		return errors.Join(err, file.Truncate(before.Size()))
	}
	return file.Sync()
}

func (s *site) restartDaemon(dir nodesettings.Dir) error {
	if err := dir.RequestRestart(); err != nil {
		return err
	}

	return follow.Until(s.UI, s.c, func(ctx context.Context) (string, error) {
		hasStopped := !dir.IsRestartRequested()
		health, _ := s.api.Health(ctx) // zero while it starts
		if hasStopped && (health.Ready || health.Live && !s.hasState) {
			return "", nil
		}
		return "waiting for instard to start with the new targets", nil
	})
}

func userName() string {
	me, err := user.Current()
	if err != nil {
		return strconv.Itoa(os.Getuid())
	}
	return cmp.Or(os.Getenv("SUDO_USER"), me.Username)
}
