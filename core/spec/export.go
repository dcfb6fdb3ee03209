package spec

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"golang.org/x/text/unicode/norm"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// ExportOptions are the options of Export.
type ExportOptions struct {
	Schemas Schemas // required
	Redact  bool    // hide the attributes that drivers mark as sensitive
}

// exporter writes one service as HCL. It leaves out defaults.
type exporter struct {
	hclWriter
	ExportOptions
	spec      *core.Spec
	sensitive []string // the names of such attributes that were written
}

// Export writes a normalised service, and the configs that it mounts, as HCL. It evaluates the result, and warns if
// that is not the same service: the API accepts a few declarations that HCL cannot express.
func Export(d *core.Declared, configs []core.Config, opts ExportOptions) (text string, warnings []string) {
	x := &exporter{ExportOptions: opts, spec: &d.Spec}
	name := d.Name
	if e := d.Spec.Ensemble; e != nil {
		name = e.Name
	}
	x.block("service", name, func() { x.service(d) })
	for i := range configs {
		x.block("config", configs[i].Name, func() { x.config(&configs[i]) })
	}
	data := hclwrite.Format(x.out.Bytes())
	if len(x.sensitive) > 0 {
		if opts.Redact {
			return string(data), []string{"sensitive values are hidden: " + english.And(x.sensitive)}
		}
		warnings = append(warnings, "the text has sensitive values: "+english.And(x.sensitive))
	}
	if problem := checkExport(data, d, opts.Schemas); problem != "" {
		warnings = append(warnings, problem)
	}
	return string(data), warnings
}

// checkExport says how a text differs from a declaration; empty: it does not.
func checkExport(data []byte, d *core.Declared, schemas Schemas) string {
	l := loader{sources: &Sources{work: maxWork, files: map[string]*hcl.File{}}}
	var set core.Set
	diags := l.add(source{name: d.Name + ".hcl", dir: "/", data: data})
	if !diags.HasErrors() {
		set, diags = l.sources.Evaluate(Options{Schemas: schemas})
	}
	if diags.HasErrors() {
		return "the text cannot be applied as it is: " + diags.Errs()[0].Error()
	}
	read, stored := &set.Services[0], Complete(&d.Spec, schemas)
	// The cluster sets these at each apply.
	stored = stored.WithoutPins()
	read.Spec.Artifact.Digest, read.Spec.Secrets = stored.Artifact.Digest, stored.Secrets
	var paths []string
	for _, diff := range slices.Concat(
		Diff(&stored, &read.Spec, nil), DiffScale(d.Scale, read.Scale), DiffPatch(d.Patch, read.Patch)) {
		paths = append(paths, diff.Path)
	}
	if paths == nil {
		return ""
	}
	return "the text differs from the service in " + english.And(paths)
}

func (x *exporter) config(c *core.Config) {
	text := string(c.Data)
	isExpanded := slices.ContainsFunc(x.spec.Mounts, func(m core.Mount) bool {
		return m.Config == c.Name && m.HasPlaceholders()
	})
	if !isExpanded && (!isText(c.Data) || !norm.NFC.IsNormal(c.Data) || strings.Contains(text, holderMark)) {
		x.text("data_base64", base64.StdEncoding.EncodeToString(c.Data), "")
		return
	}
	x.set("data", hclDocument(text, isExpanded))
}

func isText(data []byte) bool { return utf8.Valid(data) && !slices.Contains(data, 0) }

func (x *exporter) service(d *core.Declared) {
	s := x.spec
	if s.EveryNode {
		x.text("instances", core.InstancesEveryNode, "")
	} else if !d.KeepCount && s.Ensemble == nil && (d.Scale == nil || d.Scale.Mode == core.ScaleObserves) {
		x.number("count", d.Count, -1)
	}
	if s.Single && exclusiveVolume(s) == "" {
		x.text("instances", core.InstancesSingle, "")
	}
	x.flag("node_pool", s.NodePool)
	x.duration("grace", s.Grace, defaultGrace)
	x.text("project", s.Project, "")
	x.texts("depends_on", s.DependsOn)
	x.flag("in_order", s.InOrder)
	x.flag("may_complete", s.MayComplete)
	if s.AllowFrom != nil {
		x.set("allow_from", hclList(s.AllowFrom, hclString))
	}
	x.textMap("names", s.Names, hclString)
	x.optionalBlock("artifact", func() {
		x.text("source", s.Artifact.Source, "")
		x.text("checksum", s.Artifact.Checksum, "")
	})
	x.block("compute", s.Compute.Driver, func() {
		x.text("target", s.Compute.Target, "")
		x.driverConfig(core.DriverCompute, s.Compute.Driver, s.Compute.Config)
	})
	x.ports()
	x.optionalBlock("resources", x.resources)
	x.textMap("env", s.Env, hclExpanded)
	x.mounts()
	x.volumes()
	x.health()
	x.ensemble()
	x.routes()
	x.optionalBlock("rollout", func() { x.rollout(d.Patch, d.IgnoreErrors) })
	x.placement()
	x.metrics()
	x.tasks()
	if d.Scale != nil {
		x.block("scale", "", func() { x.scale(d.Scale) })
	}
	x.patch(d.Patch)
}

func (x *exporter) driverConfig(kind core.DriverKind, name string, config []byte) {
	plain, _ := parseJSON(config) // checkExport reports what is missing
	values, _ := plain.(map[string]any)
	driver, _ := x.Schemas.Driver(kind, name)
	for _, key := range keysOf(values) {
		value := values[key]
		i := slices.IndexFunc(driver.Workload, func(a core.Attribute) bool { return a.Name == key })
		if i >= 0 && isDefault(value, driver.Workload[i]) {
			continue
		}
		if kind == core.DriverCompute && isOneSecret(value) {
			x.set(key, hclValue(value, hclExpanded))
			continue
		}
		if i < 0 || driver.Workload[i].Sensitive {
			x.sensitive = append(x.sensitive, key)
			if x.Redact {
				value = Redacted
			}
		}
		if kind == core.DriverCompute && slices.Contains(core.ExpandedAttributes, key) {
			x.set(key, hclValue(value, hclExpanded))
		} else {
			x.set(key, hclValue(value, hclString))
		}
	}
}

func (x *exporter) ports() {
	for _, p := range x.spec.Ports {
		x.block("port", p.Name, func() {
			x.number("number", p.Number, 0)
			x.number("called_at", p.CalledAt, 0)
			x.flag("early", p.Early)
			x.flag("direct", p.Direct)
			x.text("prefer", string(p.Prefer), "")
			x.flag("http", p.HTTP)
		})
	}
}

// port names a port if the service has several.
func (x *exporter) port(name string) {
	if len(x.spec.Ports) > 1 {
		x.text("port", name, "")
	}
}

func (x *exporter) resources() {
	r := x.spec.Resources
	x.flag("limits_only", x.spec.LimitsOnly)
	x.text("cpu", fmt.Sprint(r.CPU, "m"), "0m")
	for _, unit := range []string{"GiB", "GB", "MiB", "MB", "KiB", "B"} {
		if size := int64(byteUnits[strings.ToLower(unit)]); r.Memory != 0 && r.Memory%size == 0 {
			x.text("memory", fmt.Sprint(r.Memory/size, unit), "")
			return
		}
	}
}

func (x *exporter) mounts() {
	mount := func(kind, name, path string, mode uint32) {
		x.block("mount", kind, func() {
			x.text(kind, name, "")
			x.text("path", path, "")
			x.text("mode", fmt.Sprintf("%04o", mode), "0000")
		})
	}
	for _, m := range x.spec.Mounts {
		mount("config", m.Config, m.Path, m.Mode)
	}
	for _, m := range x.spec.SecretMounts {
		mount("secret", m.Secret, m.Path, m.Mode)
	}
}

func (x *exporter) volumes() {
	for i := range x.spec.Volumes {
		v := &x.spec.Volumes[i]
		x.block("volume", v.Name, func() {
			x.text("path", v.Path, "")
			x.text("source", v.Source, "")
			x.text("from", v.From, "")
			x.flag("read_only", v.ReadOnly)
			x.flag("shared", v.Shared && v.From == "")
			x.flag("local", v.Local)
			x.flag("must_exist", v.MustExist)
			x.flag("snapshot", v.Snapshot)
			x.number("keep_snapshots", v.KeepSnapshots, 0)
			x.text("snapshot_by", string(v.SnapshotBy), "")
			x.number("copies", v.Copies, 0)
			x.text("failover", string(v.Failover), "")
			x.duration("copy_every", v.CopyEvery, 0)
			x.duration("max_loss", v.MaxLoss, 0)
		})
	}
}

func (x *exporter) health() {
	var usual core.HealthCheck
	normaliseHealth(&usual, x.spec.Rollout.Strategy)
	x.checks("health", x.spec.Health, usual)
}

// checks writes health checks, or the probes of an ensemble. usual has their defaults.
func (x *exporter) checks(kind string, checks []core.HealthCheck, usual core.HealthCheck) {
	for _, h := range checks {
		x.block(kind, string(h.Type), func() {
			x.port(h.Port)
			x.text("path", h.Path, "")
			x.numbers("status", h.Status)
			x.command(h.Command)
			x.duration("interval", h.Interval, usual.Interval.Std())
			x.duration("timeout", h.Timeout, defaultTimeout)
			x.duration("healthy_for", h.HealthyFor, usual.HealthyFor.Std())
			x.number("failures", h.Failures, usual.Failures)
			x.flag("allow_loopback", h.AllowLoopback)
			x.flag("allow_closed", h.AllowClosed)
			x.flag("keep_unhealthy", h.KeepUnhealthy)
			x.textMap("headers", h.Headers, hclString)
		})
	}
}

func (x *exporter) command(words []string) {
	if len(words) > 0 {
		x.set("command", hclList(words, hclExpanded))
	}
}

func (x *exporter) placement() {
	for _, c := range x.spec.Constraints {
		x.block("constraint", "", func() {
			x.text("attribute", c.Attribute, "")
			x.text("operator", string(c.Operator), string(core.ConstraintEqual))
			if len(c.Values) == 1 {
				x.set("value", hclString(c.Values[0]))
			} else {
				x.texts("values", c.Values)
			}
		})
	}
	for _, s := range x.spec.Spread {
		x.block("spread", "", func() { x.text("attribute", s.Attribute, "") })
	}
}

func (x *exporter) metrics() {
	if m := x.spec.Metrics; m != nil {
		x.block("metrics", "", func() {
			x.port(m.Port)
			x.text("path", m.Path, defaultMetricsPath)
		})
	}
}

func (x *exporter) tasks() {
	for _, t := range x.spec.Tasks {
		x.block("task", t.Name, func() {
			x.text("when", string(t.When), "")
			x.text("on", string(t.On), "")
			x.text("schedule", t.Schedule, "")
			x.text("zone", t.Zone, defaultZone)
			x.text("overlap", string(t.Overlap), string(core.OverlapSkip))
			x.command(t.Command)
			x.duration("timeout", t.Timeout, defaultTaskTimeout)
			x.number("retries", t.Retries, 0)
		})
	}
}

func (x *exporter) patch(p *core.PatchSpec) {
	if p == nil {
		return
	}
	isEmpty := p.Follow == "" && p.Auto == "" && !p.Derive && p.Updates == "" && len(p.Windows) == 0
	if isEmpty && p.MaxAge != 0 { // max_age is in the rollout block
		return
	}
	x.block("patch", "", func() {
		x.text("follow", p.Follow, "")
		x.text("auto", string(p.Auto), "")
		x.flag("derive", p.Derive)
		x.text("updates", string(p.Updates), "")
		x.duration("min_age", core.Duration(p.Wait()), core.DefaultMinAge)
		for _, w := range p.Windows {
			x.block("window", w.Name, func() { x.period(w.From, w.To, w.Zone) })
		}
	})
}

func (x *exporter) period(from, to, zone string) {
	x.text("from", from, "")
	x.text("to", to, "")
	x.text("zone", zone, defaultZone)
}
