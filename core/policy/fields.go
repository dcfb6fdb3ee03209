package policy

import (
	"cmp"
	"encoding/json"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/instarhq/instar/core"
)

// This file defines the variables of conditions and their types. The compiler and the evaluator use the definitions,
// and docs/reference/policies-reference.md is generated from them.

func text[T any](name, doc string, get func(T) string) field {
	return field{name, doc, types.StringType, func(s any) ref.Val { return types.String(get(s.(T))) }}
}

func number[T any, N int | int64](name, doc string, get func(T) N) field {
	return field{name, doc, types.IntType, func(s any) ref.Val { return types.Int(get(s.(T))) }}
}

func flag[T any](name, doc string, get func(T) bool) field {
	return field{name, doc, types.BoolType, func(s any) ref.Val { return types.Bool(get(s.(T))) }}
}

func length[T any](name, doc string, get func(T) core.Duration) field {
	return field{name, doc, types.DurationType, func(s any) ref.Val { return types.Duration{Duration: get(s.(T)).Std()} }}
}

// part is a field that is an object itself. nil becomes null.
func part[T, P any](name, doc string, k *kind, get func(T) *P) field {
	return field{name, doc, k.typ, func(s any) ref.Val {
		if p := get(s.(T)); p != nil {
			return k.of(p)
		}
		return types.NullValue
	}}
}

// list is a field with a list of objects.
func list[T, E any](name, doc string, k *kind, get func(T) []E) field {
	return field{name, doc, types.NewListType(k.typ), func(s any) ref.Val {
		elements := get(s.(T))
		values := make([]ref.Val, len(elements))
		for i := range elements {
			values[i] = k.of(&elements[i])
		}
		return types.NewRefValList(types.DefaultTypeAdapter, values)
	}}
}

func texts[T any](name, doc string, get func(T) []string) field {
	return field{name, doc, types.NewListType(types.StringType), func(s any) ref.Val {
		return types.NewStringList(types.DefaultTypeAdapter, get(s.(T)))
	}}
}

func labels[T any](name, doc string, get func(T) map[string]string) field {
	return field{
		name, doc, types.NewMapType(types.StringType, types.StringType),
		func(s any) ref.Val { return orderedTexts(get(s.(T))) },
	}
}

// dynamic is a field with a JSON object whose attributes a driver defines.
func dynamic[T any](name, doc string, get func(T) json.RawMessage) field {
	return field{
		name, doc, types.NewMapType(types.StringType, types.DynType),
		func(s any) ref.Val { return orderedObject(get(s.(T))) },
	}
}

// variable is a variable of conditions.
type variable struct {
	name string
	doc  string
	typ  *types.Type
}

var known = kinds{}

var (
	artifactKind = known.define("artifact", "What instances run.",
		text("source", "as declared: a path, a URL or an image reference", func(a *core.Artifact) string { return a.Source }),
		text("digest", "`sha256:…`, as it was pinned", func(a *core.Artifact) string { return string(a.Digest) }),
		text("parent", "the digest from which a patch has derived it; empty if it is not derived",
			func(a *core.Artifact) string { return string(a.Parent) }),
		text("checksum", "`sha256:…`, as declared; empty without one", func(a *core.Artifact) string { return a.Checksum }),
		text("registry", "host of the registry or server that it comes from, with the port if there is one; "+
			"`docker.io` for an image without a host; empty for a path",
			func(a *core.Artifact) string { return locate(a.Source).host }),
		text("repository", "path at the registry or server, without tag and digest: `library/nginx`",
			func(a *core.Artifact) string { return locate(a.Source).path }),
		text("tag", "of an image; `latest` for an image with neither tag nor digest",
			func(a *core.Artifact) string { return locate(a.Source).tag }),
	)
	computeKind = known.define("compute", "The driver that runs the instances.",
		text("driver", "`process`, `docker`, …", func(c *computeSource) string { return c.Driver }),
		text("target", "name of the driver's target; empty: any", func(c *computeSource) string { return c.Target }),
		dynamic("config", "the driver's attributes, as `instar driver docs NAME` lists them. An attribute that is "+
			"not given and has no default is absent: test with `has(service.compute.config.user)`. Sensitive ones "+
			"are `(sensitive)`",
			(*computeSource).config),
	)
	portKind = known.define("port", "A port that instances listen on.",
		text("name", "", func(p *core.Port) string { return p.Name }),
		number("number", "0: the driver chooses", func(p *core.Port) int { return p.Number }),
	)
	resourcesKind = known.define("resources", "What one instance may use.",
		number("cpu", "thousandths of a core; 0: no limit", func(r *core.Resources) int64 { return r.CPU }),
		number("memory", "bytes; 0: no limit. 64 MiB are `64 * 1024 * 1024`",
			func(r *core.Resources) int64 { return r.Memory }),
	)
	envKind = known.define("env", "A variable of the environment.",
		text("name", "", func(e *envSource) string { return e.name }),
		text("value", "`(sensitive)` for a sensitive one", func(e *envSource) string { return e.value }),
	)
	mountKind = known.define("mount", "A config in the instance's file system.",
		text("config", "name of the config", func(m *core.Mount) string { return m.Config }),
		text("digest", "of its content", func(m *core.Mount) string { return string(m.Digest) }),
		text("path", "where it is", func(m *core.Mount) string { return m.Path }),
	)
	volumeKind = known.define("volume", "A directory that outlives instances.",
		text("name", "", func(v *core.VolumeSpec) string { return v.Name }),
		text("path", "where instances find it", func(v *core.VolumeSpec) string { return v.Path }),
		text("source", "a directory of the node, or `engine:NAME`; empty: instar manages it",
			func(v *core.VolumeSpec) string { return v.Source }),
		text("from", "the service that owns it; empty: this one", func(v *core.VolumeSpec) string { return v.From }),
		flag("read_only", "", func(v *core.VolumeSpec) bool { return v.ReadOnly }),
		flag("shared", "", func(v *core.VolumeSpec) bool { return v.Shared }),
		flag("snapshot", "whether each rollout takes a snapshot", func(v *core.VolumeSpec) bool { return v.Snapshot }),
		number("copies", "the nodes that should have it; 1: only its own",
			func(v *core.VolumeSpec) int { return v.Replication().Copies }),
		text("failover", "`manual` or `auto`", func(v *core.VolumeSpec) string { return string(v.Replication().Failover) }),
		length("max_loss", "the age at which a copy is behind",
			func(v *core.VolumeSpec) core.Duration { return v.Replication().MaxLoss }),
	)
	taskKind = known.define("task", "A task of the service.",
		text("name", "", func(t *core.TaskSpec) string { return t.Name }),
		text("when", "`before_start`, `before_switch`, …; empty: rollouts do not run it",
			func(t *core.TaskSpec) string { return string(t.When) }),
		text("schedule", "`0 3 * * *`; empty: none", func(t *core.TaskSpec) string { return t.Schedule }),
		texts("command", "empty: the command of the instances", func(t *core.TaskSpec) []string { return t.Command }),
		length("timeout", "of one attempt", func(t *core.TaskSpec) core.Duration { return t.Timeout }),
		number("retries", "", func(t *core.TaskSpec) int { return t.Retries }),
	)
	healthKind = known.define("health", "A health check.",
		text("type", "`http`, `tcp` or `command`", func(h *core.HealthCheck) string { return string(h.Type) }),
		text("port", "name of the port", func(h *core.HealthCheck) string { return h.Port }),
		text("path", "of an HTTP check", func(h *core.HealthCheck) string { return h.Path }),
		length("interval", "", func(h *core.HealthCheck) core.Duration { return h.Interval }),
		length("timeout", "", func(h *core.HealthCheck) core.Duration { return h.Timeout }),
		length("healthy_for", "", func(h *core.HealthCheck) core.Duration { return h.HealthyFor }),
		number("failures", "", func(h *core.HealthCheck) int { return h.Failures }),
	)
	routeKind = known.define("route", "A route of the service.",
		text("name", "", func(r *core.RouteSpec) string { return r.Name }),
		text("driver", "`proxy`, `haproxy`, …", func(r *core.RouteSpec) string { return r.Driver }),
		text("target", "empty: every target of the driver", func(r *core.RouteSpec) string { return r.Target }),
		text("listen", "`:8080`, `10.0.0.1:443`", func(r *core.RouteSpec) string { return r.Listen }),
		text("protocol", "`http` or `tcp`", func(r *core.RouteSpec) string { return string(r.Protocol) }),
		text("host", "empty: any", func(r *core.RouteSpec) string { return r.Host }),
		text("path", "empty: any", func(r *core.RouteSpec) string { return r.Path }),
		text("port", "name of the instances' port", func(r *core.RouteSpec) string { return r.Port }),
		flag("tls", "whether it terminates TLS", func(r *core.RouteSpec) bool { return r.TLS != nil }),
		length("drain", "", func(r *core.RouteSpec) core.Duration { return r.Drain }),
		texts("allow", "the networks of its clients; empty: all",
			func(r *core.RouteSpec) []string { return filtersOf(r).Allow }),
		number("rate_limit", "requests of a client in a minute, rounded up; 0: no limit", requestsPerMinute),
		flag("redirects_to_https", "whether it is the route for `redirect_from`",
			func(r *core.RouteSpec) bool { return filtersOf(r).HTTPSPort != 0 }),
		texts("redirects", "`to` of each redirect", redirectTargets),
		flag("basic_auth", "whether it asks for a password",
			func(r *core.RouteSpec) bool { return filtersOf(r).BasicAuth != nil }),
		text("forward_auth", "the URL; empty: none", forwardAuthURL),
		text("strip_prefix", "empty: none",
			func(r *core.RouteSpec) string { return filtersOf(r).StripPrefix }),
		labels("request_headers", "by canonical name: `X-Team`",
			func(r *core.RouteSpec) map[string]string { return filtersOf(r).RequestHeaders }),
		labels("response_headers", "by canonical name: `Strict-Transport-Security`",
			func(r *core.RouteSpec) map[string]string { return filtersOf(r).ResponseHeaders }),
		flag("compress", "whether it compresses answers",
			func(r *core.RouteSpec) bool { return filtersOf(r).Compress }),
		texts("pages", "the names of its pages: `maintenance`, …", pageNames),
		number("proxy_protocol", "the version; 0: none",
			func(r *core.RouteSpec) int { return filtersOf(r).ProxyProtocol }),
	)
	rolloutKind = known.define("rollout", "How a new revision replaces the old one.",
		text("strategy", "`blue_green`, `canary`, `rolling` or `recreate`",
			func(r *core.RolloutSpec) string { return string(r.Strategy) }),
		length("bake", "", func(r *core.RolloutSpec) core.Duration { return r.Bake }),
		length("keep_previous", "", func(r *core.RolloutSpec) core.Duration { return r.KeepPrevious }),
		length("progress_deadline", "", func(r *core.RolloutSpec) core.Duration { return r.ProgressDeadline }),
		number("smoke", "how many smoke checks there are", func(r *core.RolloutSpec) int { return len(r.Smoke) }),
		number("approvals", "how many people must approve a new revision before it gets requests",
			func(r *core.RolloutSpec) int {
				if r.Approval == nil {
					return 0
				}
				return r.Approval.By
			}),
		flag("approved_by_others", "whether the user who applied the revision cannot approve it",
			func(r *core.RolloutSpec) bool {
				return r.Approval != nil && r.Approval.NotAuthor
			}),
		flag("analysis", "whether the bake and the canary steps compare the new revision with the old one",
			func(r *core.RolloutSpec) bool { return r.Analysis != nil }),
	)
	scaleKind = known.define("scale", "How the number of instances follows the load.",
		number("min", "", func(s *core.ScaleSpec) int { return s.Min }),
		number("max", "", func(s *core.ScaleSpec) int { return s.Max }),
		text("mode", "`act` or `observe`", func(s *core.ScaleSpec) string { return string(s.Mode) }),
	)
	constraintKind = known.define("constraint", "A limit to where instances may be.",
		text("attribute", "`node.name`, `node.labels.rack`, `driver.version`, …",
			func(c *core.Constraint) string { return c.Attribute }),
		text("operator", "`=`, `!=`, `in`, `not_in`, `exists` or `not_exists`",
			func(c *core.Constraint) string { return string(c.Operator) }),
		texts("values", "that it is compared with", func(c *core.Constraint) []string { return c.Values }),
	)
	serviceKind = known.define("service", "A service as it is declared and pinned.",
		text("name", "for a member, that of its ensemble", func(s *stateSource) string { return s.name }),
		number("count", "the desired number of instances", func(s *stateSource) int { return s.Count }),
		number("revision", "0 for a revision that the change makes", func(s *stateSource) int { return s.Revision }),
		part("artifact", "", artifactKind, func(s *stateSource) *core.Artifact { return &s.Spec.Artifact }),
		part("compute", "", computeKind, func(s *stateSource) *computeSource {
			return &computeSource{Compute: &s.Spec.Compute, sensitive: s.Sensitive}
		}),
		part("resources", "", resourcesKind, func(s *stateSource) *core.Resources { return &s.Spec.Resources }),
		list("env", "sorted by name", envKind, (*stateSource).env),
		list("ports", "sorted by name", portKind, func(s *stateSource) []core.Port { return s.Spec.Ports }),
		list("mounts", "sorted by path", mountKind, func(s *stateSource) []core.Mount { return s.Spec.Mounts }),
		list("volumes", "sorted by name", volumeKind, func(s *stateSource) []core.VolumeSpec { return s.Spec.Volumes }),
		number("copies_behind", "how many copies of its volumes are missing, or older than `max_loss`; 0 in a change",
			func(s *stateSource) int { return s.CopiesBehind }),
		length("drill_age", "since it last succeeded in a drill; 100 years if it never has, and 0 for a new service",
			func(s *stateSource) core.Duration { return s.DrillAge }),
		texts("secrets", "names of the secrets that it uses, sorted", (*stateSource).secrets),
		list("tasks", "in the order declared", taskKind, func(s *stateSource) []core.TaskSpec { return s.Spec.Tasks }),
		texts("calls", "names of the services whose addresses it uses, sorted", (*stateSource).calls),
		list("health", "in the order declared", healthKind, func(s *stateSource) []core.HealthCheck { return s.Spec.Health }),
		list("routes", "sorted by name", routeKind, func(s *stateSource) []core.RouteSpec { return s.Spec.Routes }),
		part("rollout", "", rolloutKind, func(s *stateSource) *core.RolloutSpec { return &s.Spec.Rollout }),
		part("scale", "`null` without automatic scaling", scaleKind, func(s *stateSource) *core.ScaleSpec { return s.Scale }),
		list("constraints", "", constraintKind, func(s *stateSource) []core.Constraint { return s.Spec.Constraints }),
		length("grace", "from SIGTERM to SIGKILL", func(s *stateSource) core.Duration { return s.Spec.Grace }),
	)
	differenceKind = known.define("difference", "An attribute that the change changes.",
		text("path", "`artifact.digest`, `env.MODE`, `route.web.listen`", func(d *core.Diff) string { return d.Path }),
		text("old", "empty: there was none", func(d *core.Diff) string { return d.Old }),
		text("new", "empty: there is none any more", func(d *core.Diff) string { return d.New }),
	)
	changeKind = known.define("change", "Who changes the service, and how.",
		text("verb", "`apply`, `scale`, `rollback`, `return` (to a checkpoint) or `autoscale`",
			func(c *changeSource) string { return c.Verb }),
		text("principal", "the user: `token:ci`, `local:root`, `sso:user@example.com`",
			func(c *changeSource) string { return c.Principal }),
		text("role", "`admin`, `operator` or `deployer`", func(c *changeSource) string { return string(c.Role) }),
		text("reason", "as given with the change; empty: none", func(c *changeSource) string { return c.Reason }),
		list("differences", "between what runs and what would run; for a new service all that it declares",
			differenceKind, func(c *changeSource) []core.Diff { return c.differences }),
	)
	nodeKind = known.define("node", "A node of the cluster.",
		text("name", "", func(n *core.Node) string { return n.Name }),
		text("version", "of instard", func(n *core.Node) string { return n.Version }),
		labels("labels", "", func(n *core.Node) map[string]string { return n.Labels }),
		texts("drivers", "compute drivers with a healthy target there", computeDrivers),
	)
)

// variables are all variables of conditions.
var variables = []variable{
	{"service", "as it would be after the change, or as it runs", serviceKind.typ},
	{
		"previous", "the service as it runs before the change; `null` for a new service. Only changes have it",
		serviceKind.typ,
	},
	{"change", "who changes the service, and how. Only changes have it", changeKind.typ},
	{"now", "the time of the evaluation", types.TimestampType},
	{"nodes", "of the cluster, sorted by name", types.NewListType(nodeKind.typ)},
}

// stateSource is a State with the name of its service.
type stateSource struct {
	*State
	name string
}

func (s *stateSource) secrets() (names []string) {
	for _, pin := range s.Spec.Secrets {
		names = append(names, pin.Name)
	}
	return names
}

func (s *stateSource) calls() (names []string) {
	for _, call := range s.Spec.Calls {
		names = append(names, call.Service)
	}
	return names
}

type envSource struct{ name, value string }

func (s *stateSource) env() []envSource {
	out := make([]envSource, 0, len(s.Spec.Env))
	for name, value := range s.Spec.Env {
		if s.Sensitive != nil && s.Sensitive("env."+name) {
			value = redacted
		}
		out = append(out, envSource{name, value})
	}
	slices.SortFunc(out, func(a, b envSource) int { return cmp.Compare(a.name, b.name) })
	return out
}

// redacted replaces a sensitive value, as in plans.
const redacted = "(sensitive)"

type computeSource struct {
	*core.Compute
	sensitive func(path string) bool
}

// config returns the driver's configuration without sensitive values.
func (c *computeSource) config() json.RawMessage {
	if c.sensitive == nil || len(c.Config) == 0 {
		return c.Config
	}
	var attributes map[string]json.RawMessage
	if json.Unmarshal(c.Config, &attributes) != nil {
		return nil
	}
	for name := range attributes {
		if c.sensitive("compute." + name) {
			attributes[name] = json.RawMessage(`"` + redacted + `"`)
		}
	}
	open, _ := json.Marshal(attributes) // it was JSON before
	return open
}

type changeSource struct {
	*Change
	differences []core.Diff
}

func computeDrivers(n *core.Node) []string {
	var names []string
	for i := range n.Targets {
		if t := &n.Targets[i]; t.Kind == core.DriverCompute && t.Healthy {
			names = append(names, t.Driver)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
