package nodeconfig

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/hcl/v2"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/core/spec"
)

// Config is a node's configuration. Strings that were not given are empty.
type Config struct {
	DataDir    string
	PluginDirs []string
	Cluster    string
	Member     *Member // nil: the node is standalone
	Node       string
	Labels     map[string]string
	Socket     string
	Listen     string
	Metrics    string // where Prometheus is answered without credentials
	LogLevel   string
	LogJSON    bool
	Maintain   *Maintenance      // nil: nothing brings the machine up to date
	Volumes    []string          // directories that services may name as sources of volumes
	Derive     map[string]Derive // by compute driver
	// ReservedVolumes has sources of volumes that only the listed services may name.
	ReservedVolumes map[string][]string
	// OutputLimits bound the kept output of instances. OutputReceiver gets a copy, unless it is nil.
	OutputLimits   OutputLimits
	OutputReceiver *OutputReceiver
	// VerifyEvery and VerifyRate are for the scheduled comparisons of copies; 0: the default.
	VerifyEvery time.Duration
	VerifyRate  int64
	// VolumeBandwidth limits the copies of volumes, in bytes a second; 0: no limit.
	VolumeBandwidth int64
	maxUploadBytes  *int64
	SocketGroup     string   // its members may use Socket
	ACME            ACME     // where certificates of routes come from
	Targets         []Target // in the order of the file

	Outbound outbound.Settings
	Drills   Drills
	Pins     []nodesettings.Pin

	SSO              *sso.Config // nil: no single sign-on
	Certificate, Key string      // files for browsers at the API address

	files   map[string]*hcl.File
	sources map[string][]byte // the files as they were read
}

// ACME is an acme block. Without one Directory is that of Let's Encrypt.
type ACME struct {
	Directory, Root, Listen, KeyID, KeyFile, Challenge string

	DNS []DNS
}

// Member is a cluster block.
type Member struct {
	Listen        string
	Advertise     string
	Relay         string
	Peers         []string
	JoinTokenFile string
	DeadAfter     time.Duration
	NodeGrace     time.Duration
}

// Maintenance is a maintenance block.
type Maintenance struct {
	Command []string
	Timeout time.Duration
	Root    string
}

// Target is one configured target. Its body is decoded later: see Decode.
type Target struct {
	Kind   core.DriverKind
	Driver string
	Name   string
	Range  hcl.Range

	body  hcl.Body
	files map[string]*hcl.File
}

// Decode gives the body as JSON, checked against the driver's target schema if that is known.
func (t *Target) Decode(schema []core.Attribute, known bool) (json.RawMessage, error) {
	if !known {
		return t.decodeAny()
	}
	data, diags := spec.DecodeBody(t.body, schema, &hcl.EvalContext{})
	if diags.HasErrors() {
		return nil, &Error{Diagnostics: diags, files: t.files}
	}
	return data, nil
}

// decodeAny gives whatever attributes the body has, as they are.
func (t *Target) decodeAny() (json.RawMessage, error) {
	attributes, diags := t.body.JustAttributes()
	out := make(map[string]ctyjson.SimpleJSONValue, len(attributes))
	for name, attr := range attributes {
		value, more := attr.Expr.Value(&hcl.EvalContext{})
		diags = append(diags, more...)
		out[name] = ctyjson.SimpleJSONValue{Value: value}
	}
	if diags.HasErrors() {
		return nil, &Error{Diagnostics: diags, files: t.files}
	}
	data, err := json.Marshal(out)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.Range, err)
	}
	return data, nil
}

// Error is what is wrong with a configuration, with the places.
type Error struct {
	Diagnostics hcl.Diagnostics
	files       map[string]*hcl.File
}

// Error gives the first problem, with its place, and how many more there are.
func (e *Error) Error() string {
	for i, d := range e.Diagnostics {
		if d.Severity != hcl.DiagError {
			continue
		}
		more := ""
		if rest := len(e.Diagnostics) - i - 1; rest > 0 {
			more = fmt.Sprintf(" (and %d more)", rest)
		}
		return d.Error() + more
	}
	return "invalid configuration"
}

// Print writes every problem with its line and a caret under the place.
func (e *Error) Print(w io.Writer, color bool, width int) error {
	return spec.Format(w, e.Diagnostics, e.files, color, width)
}

// UploadLimit returns max_upload_bytes, or its default.
func (c *Config) UploadLimit() int64 {
	if c.maxUploadBytes == nil {
		return 10 << 30
	}
	return max(0, *c.maxUploadBytes)
}
