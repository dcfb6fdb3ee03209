package terraform

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const doc = "Each instance is one application of a Terraform or OpenTofu module, with a state of its own. A change " +
	"is a new application, " +
	"and the old one is destroyed."

var targetSchema = sdk.Schema{
	{
		Name: "modules", Type: cty.List(cty.String), Required: true,
		Doc: "Modules that may run here, because a module can start any program on this node. An entry allows this " +
			"source and everything below it.",
	},
	{Name: "binary", Type: cty.String, Doc: "Path of terraform or tofu. By default the first of them in PATH."},
	{
		Name: "env", Type: cty.Map(cty.String), Sensitive: true,
		Doc: "Environment variables for terraform, such as credentials of providers and of the backend.",
	},
	{
		Name: "backend", Type: cty.Map(cty.String), Sensitive: true,
		Doc: "Where the states are: type, and the settings of that backend. It must support workspaces. By default " +
			"they are encrypted files on this node.",
	},
	{
		Name: "key_file", Type: cty.String,
		Doc: "File with an age identity that encrypts the states on this node. By default the driver generates one " +
			"beside them.",
	},
	{
		Name: "drift_every", Type: cty.String, Default: cty.StringVal("15m"),
		Doc: "How often each instance is compared with what its provider has. 0s: never.",
	},
}

var workloadSchema = sdk.Schema{
	{Name: "inputs", Type: cty.DynamicPseudoType, Doc: "Values of the module's variables. Text may have placeholders."},
}

// targetConfig is a decoded target block.
type targetConfig struct {
	Modules    []string          `json:"modules"`
	Binary     string            `json:"binary"`
	Env        map[string]string `json:"env"`
	Backend    map[string]string `json:"backend"`
	KeyFile    string            `json:"key_file"`
	DriftEvery string            `json:"drift_every"`
}

// driftEvery returns the interval of DriftEvery.
func (c *targetConfig) driftEvery() (time.Duration, error) {
	d, err := time.ParseDuration(c.DriftEvery)
	if err != nil || d < 0 {
		return 0, sdk.InvalidConfig("drift_every", "%q is not a duration such as 15m", c.DriftEvery)
	}
	return d, nil
}

func (c *targetConfig) check() error {
	if len(c.Modules) == 0 {
		return sdk.InvalidConfig("modules", "it needs at least one source, such as /srv/modules")
	}
	for _, m := range c.Modules {
		if m == "" || hasParent(m) {
			return sdk.InvalidConfig("modules",
				"%q is not a source; valid are /srv/modules or git::https://git.example.com/infra", m)
		}
	}
	if c.Binary != "" && !filepath.IsAbs(c.Binary) {
		return sdk.InvalidConfig("binary", "%q is not an absolute path", c.Binary)
	}
	if c.KeyFile != "" && !filepath.IsAbs(c.KeyFile) {
		return sdk.InvalidConfig("key_file", "%q is not an absolute path", c.KeyFile)
	}
	if len(c.Backend) > 0 && c.Backend["type"] == "" {
		return sdk.InvalidConfig("backend", `it needs a type, as in { type = "s3", bucket = "states" }`)
	}
	if _, err := c.driftEvery(); err != nil {
		return err
	}
	return checkEnv(c.Env)
}

// binary returns the program to run.
func (c *targetConfig) binary() (string, error) {
	if c.Binary != "" {
		path, err := exec.LookPath(c.Binary)
		if err != nil {
			return "", sdk.Unavailable(time.Minute, "binary: %w", err)
		}
		return path, nil
	}
	for _, name := range []string{"terraform", "tofu"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", sdk.Unavailable(time.Minute,
		"neither terraform nor tofu is in PATH: install one of them, or %s",
		setting.InTarget("binary", "/PATH/OF/tofu"))
}

// workload is a decoded compute block.
type workload struct {
	Inputs map[string]json.RawMessage `json:"inputs"`
}
