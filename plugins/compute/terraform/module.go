package terraform

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-exec/tfexec"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/nodefile"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

var isDigest = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

func (t *target) modulePath(digest string) string {
	return filepath.Join(t.StateDir, "modules", strings.TrimPrefix(digest, "sha256:"))
}

// Resolve pins a module: its files, the modules that it uses, and the versions of its providers.
func (t *target) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	rule := sdk.SourceRuleOf(ctx)
	t.fetch.Lock()
	defer t.fetch.Unlock()
	dir, err := os.MkdirTemp(filepath.Join(t.StateDir, "modules"), ".new-")
	if err != nil {
		return a, durable.Explain(err, t.StateDir)
	}
	defer func() { _ = os.RemoveAll(dir) }() // load removes it otherwise
	if err := t.get(ctx, a.Source, dir, rule); err != nil {
		return a, err
	}
	warnOfDataSources(ctx, dir)
	var archive bytes.Buffer
	if err := pack(ctx, dir, &archive); err != nil {
		return a, sdk.InvalidConfig("artifact.source", "%w", err)
	}
	digest := digestOf(archive.Bytes())
	if a.Checksum != "" && a.Checksum != digest {
		return a, sdk.InvalidConfig("artifact.checksum", "%s has %s", a.Source, digest)
	}
	a.Digest = digest
	return a, t.keep(&archive, digest)
}

// get writes a module into an empty directory, gets what it needs, and checks it.
func (t *target) get(ctx context.Context, source, dir string, rule sdk.SourceRule) error {
	t.mu.Lock()
	config := t.config
	t.mu.Unlock()
	binary, err := config.binary()
	if err != nil {
		return err
	}
	// Terraform writes a cached provider again unless the lock file has its hash. That fails while a job runs the
	// provider.
	plugins := filepath.Join(t.StateDir, "pinning")
	open := func(dir string) (*tfexec.Terraform, error) { return terraformIn(dir, binary, config.Env, plugins) }
	tf, err := open(dir)
	if err != nil {
		return err
	}
	if filepath.IsAbs(source) {
		err = getLocal(ctx, &config, source, dir, rule)
	} else if err = config.allow(source); err == nil {
		err = download(ctx, tf, source)
	}
	if errors.Is(err, errUsesParent) {
		err = downloadPackage(ctx, open, source, dir)
	}
	if err != nil {
		return err
	}
	out := &output{log: io.Discard}
	if err := tf.InitJSON(ctx, out, tfexec.Backend(false)); err != nil {
		return initError(ctx, out, err)
	}
	valid, err := tf.Validate(ctx)
	if err != nil {
		return err
	}
	for _, d := range valid.Diagnostics {
		if d.Severity == "error" {
			problem := diagnostic{Summary: d.Summary, Detail: d.Detail}
			text := problem.String()
			if d.Range != nil {
				text += fmt.Sprintf(" (%s, line %d)", d.Range.Filename, d.Range.Start.Line)
			}
			return sdk.InvalidConfig("artifact.source", "%s", text)
		}
	}
	return nil
}

func getLocal(ctx context.Context, config *targetConfig, source, dir string, rule sdk.SourceRule) error {
	path, err := filepath.EvalSymlinks(source)
	if err != nil {
		path = filepath.Clean(source) // whether it exists is only for those who may know
	}
	if err := config.allowPath(path, source, rule); err != nil {
		return err
	}
	if errors.Is(err, fs.ErrNotExist) {
		return sdk.NotFound("module %s does not exist", source)
	}
	if err != nil {
		return err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return sdk.InvalidConfig("artifact.source", "%s is not a directory with a module", source)
	}
	return copyModule(ctx, path, dir, func(path string) error { return config.allowPath(path, path, rule) })
}

// download gets a module from anywhere that terraform can: a registry, Git, or an archive.
func download(ctx context.Context, tf *tfexec.Terraform, source string) error {
	if strings.HasPrefix(source, ".") || source == "" {
		return sdk.InvalidConfig("artifact.source", "%q is not an absolute path, and not a source of a module", source)
	}
	out := &output{log: io.Discard}
	err := tf.InitJSON(ctx, out, tfexec.FromModule(source), tfexec.Backend(false))
	if slices.ContainsFunc(out.errors, func(d *diagnostic) bool {
		return d.Summary == "Root module references parent directory"
	}) {
		return errUsesParent
	}
	// Terraform does not say that of a module in a subdirectory.
	dir := tf.WorkingDir()
	if err := newCopier(dir, func(string) error { return errUsesParent }).followCalls(ctx, dir, dir, "."); err != nil {
		return err
	}
	if err != nil {
		return initError(ctx, out, err)
	}
	return nil
}

// errUsesParent says that a module uses others from the same repository or archive.
var errUsesParent = errors.New("the module refers to its parent directory")

// downloadPackage gets a module that download cannot. Terraform keeps the whole repository or archive only for a module
// that another one calls.
func downloadPackage(ctx context.Context, open func(dir string) (*tfexec.Terraform, error), source, dir string) error {
	caller, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(caller) }() // prune removes it otherwise
	call := map[string]any{"module": map[string]any{"root": map[string]string{"source": source}}}
	if err := errors.Join(durable.WriteJSON(filepath.Join(caller, "main.tf.json"), call), os.RemoveAll(dir),
		os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	tf, err := open(caller)
	if err != nil {
		return err
	}
	if err := tf.Get(ctx); err != nil {
		return sdk.Unavailable(0, "terraform get: %w", err)
	}
	top, err := filepath.EvalSymlinks(filepath.Join(caller, ".terraform", "modules", "root"))
	if err != nil {
		return err
	}
	return copyModule(ctx, installedModules(caller)["root"], dir, func(path string) error {
		if !nodefile.Contains(top, path) {
			return sdk.InvalidConfig("artifact.source", "%s uses a file outside its repository or archive", source)
		}
		return nil
	})
}

// initError distinguishes a module that is wrong from one that cannot be reached.
func initError(ctx context.Context, out *output, err error) error {
	var old *tfexec.ErrVersionMismatch
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &old):
		return sdk.Unsupported("the driver needs Terraform or OpenTofu 1.9 or newer, and this node has %s", old.Actual)
	case out.isOfConfiguration():
		return sdk.InvalidConfig("artifact.source", "%s", out.explain(err))
	}
	return sdk.Unavailable(0, "terraform init: %s", out.explain(err))
}

// keep stores a packed module under its digest.
func (t *target) keep(archive io.Reader, digest string) error {
	final := t.modulePath(digest)
	if _, err := os.Stat(final); err == nil {
		return nil
	}
	dir, err := os.MkdirTemp(filepath.Dir(final), ".new-")
	if err != nil {
		return durable.Explain(err, t.StateDir)
	}
	defer func() { _ = os.RemoveAll(dir) }() // after the rename, it does not exist any more
	if err := unpack(archive, dir); err != nil {
		return durable.Explain(err, t.StateDir)
	}
	return durable.Explain(durable.Rename(dir, final), t.StateDir)
}

// Fetch prepares a pinned module. Usually Resolve has stored it.
func (t *target) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	if _, err := os.Stat(t.modulePath(a.Digest)); err != nil {
		got, err := t.Resolve(ctx, sdk.Artifact{Source: a.Source})
		if err != nil {
			return err
		}
		if got.Digest != a.Digest {
			return sdk.Conflict("module %s has changed since it was pinned: it is %s now, and was %s",
				a.Source, got.Digest, a.Digest)
		}
	}
	if progress != nil {
		progress(sdk.FetchProgress{Done: 1, Total: 1})
	}
	return nil
}

// ExportArtifact implements sdk.ArtifactKeeper.
func (t *target) ExportArtifact(ctx context.Context, digest string, w io.Writer) error {
	if _, err := os.Stat(t.modulePath(digest)); err != nil || !isDigest.MatchString(digest) {
		return sdk.NotFound("module %s has not been fetched", digest)
	}
	return pack(ctx, t.modulePath(digest), w)
}

// ImportArtifact implements sdk.ArtifactKeeper.
func (t *target) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	if !isDigest.MatchString(digest) {
		return sdk.InvalidConfig("artifact.digest", "%q is not a digest", digest)
	}
	if _, err := os.Stat(t.modulePath(digest)); err == nil {
		return nil
	}
	archive, err := io.ReadAll(io.LimitReader(r, 2*maxModule))
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(archive); "sha256:"+hex.EncodeToString(sum[:]) != digest {
		return sdk.InvalidConfig("artifact.digest", "the content is not that of %s", digest)
	}
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	return t.keep(bytes.NewReader(archive), digest)
}

// Prune removes modules that no instance uses.
func (t *target) Prune(_ context.Context, keep []string) (freed int64, err error) {
	if err := statedir.PruneDestroyed(t.StateDir); err != nil {
		return 0, err
	}
	t.fetch.Lock()
	defer t.fetch.Unlock()
	for _, i := range t.all() {
		keep = append(keep, i.record.Spec.Artifact.Digest)
	}
	entries, err := os.ReadDir(filepath.Join(t.StateDir, "modules"))
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		if slices.Contains(keep, "sha256:"+e.Name()) {
			continue
		}
		size, err := removeTree(filepath.Join(t.StateDir, "modules", e.Name()))
		if err != nil {
			return freed, err
		}
		freed += size
	}
	size, err := t.pruneProviders()
	return freed + size, err
}

// removeTree removes a directory, and returns the size of its files.
func removeTree(dir string) (size int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return size, durable.RemoveTree(dir)
}
