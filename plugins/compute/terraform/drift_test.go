package terraform_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// TestDrift changes and removes resources of a real provider. A node that has adopted the instance reports them, but
// neither a value that the provider computes, nor one that differs in every plan.
func TestDrift(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	dir, target := t.TempDir(), sharedBackend(t)
	target["env"] = map[string]string{"TF_CLI_CONFIG_FILE": installProvider(t)}
	first := open(t, t.TempDir(), target)
	s := spec(t, first, "file", "w-1")
	s.Config = fmt.Appendf(nil,
		`{"inputs": {"paths": {"changed": "%[1]s/changed", "removed": "%[1]s/removed", "same": "%[1]s/same"}}}`, dir)
	run(t, first, s)
	must(t, os.WriteFile(dir+"/changed", nil, 0o600))
	must(t, os.Remove(dir+"/removed"))
	target["drift_every"] = "200ms"
	second := open(t, t.TempDir(), target)
	var drift *sdk.Drift
	waittest.Until(t, "drift", func() bool {
		i, err := second.Inspect(t.Context(), "w-1")
		must(t, err)
		drift = i.Drift
		return drift != nil
	})
	if want := []string{
		`test_file.all["changed"] has changed`, `test_file.all["removed"] does not exist any more`,
	}; !slices.Equal(drift.Changes, want) {
		t.Errorf("%q, want %q", drift.Changes, want)
	}
}

const providerAddress = "example.test/instar/test"

// installProvider puts this program into a mirror of providers, and returns a configuration of terraform that uses only
// that.
func installProvider(t *testing.T) string {
	t.Helper()
	mirror := t.TempDir()
	dir := filepath.Join(mirror, providerAddress, "1.0.0", runtime.GOOS+"_"+runtime.GOARCH)
	self, err := os.Executable()
	must(t, err)
	must(t, os.MkdirAll(dir, 0o700))
	must(t, os.WriteFile(dir+"/terraform-provider-test", fmt.Appendf(nil, "#!/bin/sh\nexec '%s' provider\n", self), 0o700))
	must(t, os.WriteFile(mirror+"/rc",
		fmt.Appendf(nil, "provider_installation {\n filesystem_mirror { path = %q }\n}\n", mirror), 0o600))
	return mirror + "/rc"
}

func serveProvider() error {
	return providerserver.Serve(context.Background(), func() provider.Provider { return testProvider{} },
		providerserver.ServeOpts{Address: providerAddress})
}

type testProvider struct{}

func (testProvider) Metadata(context.Context, provider.MetadataRequest, *provider.MetadataResponse) {}

func (testProvider) Schema(context.Context, provider.SchemaRequest, *provider.SchemaResponse) {}

func (testProvider) Configure(context.Context, provider.ConfigureRequest, *provider.ConfigureResponse) {
}

func (testProvider) DataSources(context.Context) []func() datasource.DataSource { return nil }

func (testProvider) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{func() resource.Resource { return testFile{} }}
}

// testFile is a file. It is never updated or deleted.
type testFile struct{ resource.Resource }

type fileModel struct {
	Path    string  `tfsdk:"path"`
	Content string  `tfsdk:"content"`
	ReadAt  *string `tfsdk:"read_at"`
}

func (testFile) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "test_file"
}

func (testFile) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	required := schema.StringAttribute{Required: true}
	resp.Schema.Attributes = map[string]schema.Attribute{
		"path": required, "content": required, "read_at": schema.StringAttribute{Computed: true},
	}
}

func (testFile) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m fileModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if err := os.WriteFile(m.Path, []byte(m.Content), 0o600); err != nil {
		resp.Diagnostics.AddError("Cannot write", err.Error())
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, m)...)
}

func (testFile) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var name string
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, path.Root("path"), &name)...)
	content, err := os.ReadFile(name)
	if err != nil {
		resp.State.RemoveResource(ctx)
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, fileModel{name, string(content), new(time.Now().String())})...)
}
