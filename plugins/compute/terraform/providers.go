package terraform

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclparse"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// usePlugins locks terraform's cache of providers, which allows only one `terraform init` at a time. The caller must
// call done.
func usePlugins(ctx context.Context, dir string) (done func(), err error) {
	for {
		lock, err := tryLock(dir)
		if err == nil {
			return func() { unlock(lock) }, nil
		}
		if !errors.Is(err, errBusy) {
			return nil, err
		}
		if err := retry.Pause(ctx, pollEvery); err != nil {
			return nil, err
		}
	}
}

// pruneProviders removes the cached versions of providers that no module and no instance uses. The caller holds
// t.fetch.
func (t *target) pruneProviders() (freed int64, err error) {
	lock, err := tryLock(filepath.Join(t.StateDir, "plugins"))
	if errors.Is(err, errBusy) {
		return 0, nil // a download can take long; the next call removes them
	}
	if err != nil {
		return 0, err
	}
	defer unlock(lock)
	used := map[string]bool{}
	if err := errors.Join(readLocks(filepath.Join(t.StateDir, "modules"), used),
		readLocks(filepath.Join(t.StateDir, "instances"), used)); err != nil {
		return 0, err
	}
	for _, name := range []string{"plugins", "pinning"} {
		cache := filepath.Join(t.StateDir, name)
		versions, err := fs.Glob(os.DirFS(cache), "*/*/*/*")
		if err != nil {
			return freed, err
		}
		for _, version := range versions {
			if used[version] {
				continue
			}
			size, err := removeTree(filepath.Join(cache, version))
			if err != nil {
				return freed, err
			}
			freed += size
		}
	}
	return freed, nil
}

// readLocks adds the providers of all lock files below dir to used, as HOST/NAMESPACE/TYPE/VERSION.
func readLocks(dir string, used map[string]bool) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the instance has just been destroyed
		}
		if err != nil || e.Name() != ".terraform.lock.hcl" {
			return err
		}
		file, _ := hclparse.NewParser().ParseHCLFile(path) // terraform does not use a damaged lock file either
		if file == nil {
			return nil
		}
		for _, provider := range blocksOf(file.Body, "provider", "address") {
			content, _, _ := provider.Body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "version"}}})
			for _, attribute := range content.Attributes {
				if version, _ := attribute.Expr.Value(nil); version.Type() == cty.String && version.IsKnown() {
					used[provider.Labels[0]+"/"+version.AsString()] = true
				}
			}
		}
		return nil
	})
}
