package policy

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// RuleSignatures is the name of the rule that requires signatures. They are searched only if a policy has it.
const RuleSignatures = "signatures"

// definitions are the built-in rules in the order of the reference.
var definitions = []definition{
	{
		name: "pinned",
		doc: "The declaration names the content of the artifact: by a digest in the image's name, or by " +
			"`checksum`. instar pins what a tag means at each apply; with this rule the same file gives the same " +
			"content at any time.",
		prepare: withoutOptions(checkPinned),
	},
	{
		name: "registries",
		doc: "Artifacts come from allowed places. Images without a host come from `docker.io`, those without a " +
			"user from `docker.io/library`.",
		options: []option{
			{
				"allow",
				"hosts, each with a path if only what is below it is allowed: `registry.example`, " +
					"`registry.example/shop`, `*.example.com`; `https://…` for that scheme alone; `/…` for files", true,
			},
		},
		prepare: prepareRegistries,
	},
	{
		name:    "drivers",
		doc:     "Instances are run by allowed drivers.",
		options: []option{{"allow", "names of compute drivers", true}},
		prepare: prepareDrivers,
	},
	{
		name: RuleSignatures,
		doc: "The artifact is signed by keys that you trust, with [cosign](https://docs.sigstore.dev). Images have " +
			"their signatures in the registry. " +
			"The signature of a file or URL stands beside it, as `SOURCE.sig` or `SOURCE.sigstore.json`. They are " +
			"looked for when a service is planned or applied. " +
			"Signatures by certificates (keyless) do not count, nor do attestations.",
		options: []option{
			{
				"keys", "public keys in PEM: `[file(\"cosign.pub\")]`; ECDSA, RSA or Ed25519, of which the last cannot sign files",
				true,
			},
			{"least", "how many of the keys must have signed; default 1", false},
			{"derived", "`true`: an artifact that a patch has derived passes if its parent is signed", false},
		},
		prepare: prepareSignatures,
	},
	{
		name: "limits",
		doc:  "Instances have limits of processor and memory.",
		options: []option{
			{"cpu", "the highest allowed limit, as in `resources`", false}, {"memory", "the highest allowed limit", false},
		},
		prepare: prepareLimits,
	},
	{
		name: "no-root",
		doc: "Instances do not run as root. The driver docker takes the image's user if the service has no `user`, " +
			"and that user is not known before it runs. So `user` is required. " +
			"The driver process gives each instance a user of its own; only `user = \"root\"` breaks the rule. For " +
			"other drivers, the rule checks the attribute `user`, if there is one.",
		prepare: withoutOptions(checkNoRoot),
	},
	{
		name:    "max-age",
		doc:     "No instance is older than `age`. The rule checks running instances, and refuses no change.",
		options: []option{{"age", "`30d`", true}},
		prepare: prepareMaxAge,
	},
	{
		name:    "health",
		doc:     "Services with a port have a health check.",
		prepare: withoutOptions(checkHealth),
	},
	{
		name: "instances",
		doc: "A service has several instances, so that it survives the loss of one. With automatic scaling `min` " +
			"counts. A service with 0 instances is switched off, and passes.",
		options: []option{{"least", "default 2", false}},
		prepare: prepareInstances,
	},
	{
		name: "vulnerabilities",
		doc: "The artifact has no known vulnerability of a severity. Vulnerabilities that are accepted, or do not " +
			"affect the service, do not count. A policy that is broken names the " +
			"vulnerabilities. An artifact that was not scanned passes, and the plan says so, unless `known` is set.",
		options: []option{
			{
				"severity",
				"the least that counts: `critical` (default), `high`, `medium` or `low`; with `exploited` the default is any",
				false,
			},
			{"grace", "how long one may be known before it counts, as in `14d`; default 0", false},
			{"fixable", "`true`: only those count for which there is a fixed version", false},
			{"exploited", "`true`: only those count that attackers are known to use", false},
			{
				"known",
				"`true`: an artifact without a bill of materials, or without advisories for all that is in it, " +
					"breaks the rule, too", false,
			},
		},
		prepare: prepareVulnerabilities,
	},
	{
		name: "patched",
		doc: "No patch has replaced the artifact. The policy `patched-away` has this rule, and is in force without " +
			"being declared. " +
			"It also refuses more instances of such an artifact, and rollbacks to it; fewer instances are always possible.",
		prepare: withoutOptions(checkPatched),
	},
	{
		name: "freeze",
		doc: "Nothing new is rolled out at certain times. Rollbacks and other numbers of instances are still " +
			"possible, unless `verbs` has them.",
		ofChanges: true,
		options: []option{
			{
				"window",
				"a block with a label, `from`, `to` and `zone` (default UTC): of each week, as in `from = \"Fri " +
					"16:00\"`, or once, as in `from = \"2026-12-19 18:00\"`", true,
			},
			{"verbs", "the changes that are refused; default `[\"apply\", \"return\"]`", false},
		},
		prepare: prepareFreeze,
	},
}

func withoutOptions(c check) func(*core.PolicyRule) (check, error) {
	return func(*core.PolicyRule) (check, error) { return c, nil }
}

func checkPinned(i *input) string {
	switch a := &i.service.Declared.Spec.Artifact; {
	case a.Source == "":
		return "it has no artifact, so nothing says what its instances run"
	case a.Checksum == "" && !locate(a.Source).pinned:
		return fmt.Sprintf("%q may be something else tomorrow: name it by its digest, or add a checksum", a.Source)
	}
	return ""
}

func prepareRegistries(r *core.PolicyRule) (check, error) {
	if len(r.Registries) == 0 {
		return nil, badOption("it names no registry, so that no service could be deployed", "allow")
	}
	allowed := make([]place, len(r.Registries))
	for i, text := range r.Registries {
		p, err := parsePlace(text)
		if err != nil {
			return nil, badOption(err.Error(), "allow")
		}
		allowed[i] = p
	}
	return func(i *input) string {
		source := i.service.Declared.Spec.Artifact.Source
		if source == "" {
			return ""
		}
		at := locate(source)
		if slices.ContainsFunc(allowed, func(p place) bool { return p.contains(at) }) {
			return ""
		}
		from := at.host
		switch {
		case at.host == "" && at.path != "":
			from = "a file"
		case at.host == "":
			from = "no registry"
		}
		return fmt.Sprintf("%q comes from %s; allowed are %s", source, from, strings.Join(r.Registries, ", "))
	}, nil
}

func prepareDrivers(r *core.PolicyRule) (check, error) {
	if len(r.Drivers) == 0 {
		return nil, badOption("it names no driver, so that no service could be deployed", "allow")
	}
	return func(i *input) string {
		if d := i.service.Declared.Spec.Compute.Driver; !slices.Contains(r.Drivers, d) {
			return fmt.Sprintf("the driver %q runs it; allowed are %s", d, strings.Join(r.Drivers, ", "))
		}
		return ""
	}, nil
}

func prepareLimits(r *core.PolicyRule) (check, error) {
	if r.Most.CPU < 0 || r.Most.Memory < 0 {
		return nil, badOption("a limit is more than 0")
	}
	return func(i *input) string {
		switch has := i.service.Declared.Spec.Resources; {
		case has.CPU == 0 && has.Memory == 0:
			return "it has no limits: add resources with cpu and memory"
		case has.CPU == 0:
			return "it has no limit of the processor: add cpu to resources"
		case has.Memory == 0:
			return "it has no limit of memory: add memory to resources"
		case r.Most.CPU > 0 && has.CPU > r.Most.CPU:
			return fmt.Sprintf("an instance may use %s cores, at most %s cores are allowed",
				formatCores(has.CPU), formatCores(r.Most.CPU))
		case r.Most.Memory > 0 && has.Memory > r.Most.Memory:
			return fmt.Sprintf("an instance may use %s of memory, at most %s are allowed",
				formatSize(has.Memory), formatSize(r.Most.Memory))
		}
		return ""
	}, nil
}

func formatCores(thousandths int64) string {
	return strconv.FormatFloat(float64(thousandths)/1000, 'f', -1, 64)
}

// formatSize formats bytes in the largest unit with a whole number.
func formatSize(n int64) string {
	units := []string{" bytes", "KiB", "MiB", "GiB", "TiB"}
	unit := 0
	for ; n%1024 == 0 && unit < len(units)-1; unit++ {
		n /= 1024
	}
	return fmt.Sprintf("%d%s", n, units[unit])
}

func checkNoRoot(i *input) string {
	compute := &i.service.Declared.Spec.Compute
	var config struct {
		User string `json:"user"`
	}
	if len(compute.Config) > 0 && json.Unmarshal(compute.Config, &config) != nil {
		return "its user cannot be read"
	}
	if config.User == "" {
		if i.service.Declared.IsContainer || core.IsImplied(core.DriverCompute, compute.Driver, core.CapContainers) {
			return "it runs as the image's user, which may be root: add user to compute, as in user = \"1000\""
		}
		return ""
	}
	user, _, _ := strings.Cut(config.User, ":")
	if n, err := strconv.Atoi(user); user == "root" || user == "" || err == nil && n == 0 {
		return fmt.Sprintf("it runs as root, by user = %q", config.User)
	}
	return ""
}

func prepareMaxAge(r *core.PolicyRule) (check, error) {
	if r.MaxAge <= 0 {
		return nil, badOption(`it says how old an instance may become: age = "30d"`, "age")
	}
	return func(i *input) string {
		if i.Change != nil {
			return ""
		}
		old, since := 0, i.Now
		for n := range i.service.Instances {
			created := i.service.Instances[n].Created
			if i.Now.Sub(created) <= r.MaxAge.Std() {
				continue
			}
			old++
			if created.Before(since) {
				since = created
			}
		}
		if old == 0 {
			return ""
		}
		run := english.Plural(old, "runs", "run")
		return fmt.Sprintf("%d of its instances %s for longer than %s, the oldest since %s",
			old, run, formatDays(r.MaxAge.Std()), since.UTC().Format(time.DateOnly))
	}, nil
}

// formatDays writes a duration in days, if it is a whole number of them.
func formatDays(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return d.String()
}

func checkHealth(i *input) string {
	if s := i.service.Declared.Spec; len(s.Ports) > 0 && len(s.Health) == 0 {
		return "it has no health check, so traffic may go to instances that do not serve"
	}
	return ""
}

func prepareInstances(r *core.PolicyRule) (check, error) {
	least := r.Least
	if least == 0 {
		least = 2
	}
	if least < 0 {
		return nil, badOption("it must be at least 1", "least")
	}
	return func(i *input) string {
		s := &i.service.Declared
		switch {
		case s.Scale != nil && s.Scale.Mode != core.ScaleObserves && s.Scale.Min < least:
			return fmt.Sprintf("automatic scaling may leave it %s (min), it must have at least %d",
				english.Count(s.Scale.Min, "instance"), least)
		case s.Count > 0 && s.Count < least:
			return fmt.Sprintf("it has %s, it must have at least %d", english.Count(s.Count, "instance"), least)
		}
		return ""
	}, nil
}

// place is a place from which artifacts may come.
type place struct {
	scheme string // "": any
	host   string // "": files
	below  string // everything below this path is allowed
}

func parsePlace(text string) (place, error) {
	if strings.HasPrefix(text, "/") {
		return place{below: path.Clean(text)}, nil
	}
	scheme, rest, is := strings.Cut(text, "://")
	if !is {
		scheme, rest = "", text
	}
	host, below, _ := strings.Cut(rest, "/")
	if host == "" || strings.ContainsAny(host, " @?#") || strings.Contains(strings.TrimPrefix(host, "*."), "*") {
		return place{}, fmt.Errorf("%q is not a host, as in registry.example or registry.example/shop", text)
	}
	if scheme == "" && strings.EqualFold(host, "index.docker.io") { // as in the names of images
		host = "docker.io"
	}
	return place{
		scheme: strings.ToLower(scheme), host: strings.ToLower(host), below: strings.Trim(path.Clean("/"+below), "/"),
	}, nil
}

// contains reports whether an artifact is from this place. It compares whole names of hosts and folders:
// registry.example does not allow registry.example.org.
func (p place) contains(l location) bool {
	if p.scheme != "" && p.scheme != l.scheme {
		return false
	}
	if suffix, below := strings.CutPrefix(p.host, "*"); below {
		if !strings.HasSuffix(l.host, suffix) {
			return false
		}
	} else if p.host != l.host {
		return false
	}
	if l.host == "" && l.path == "" {
		return false
	}
	return p.below == "" || p.below == "/" || l.path == p.below || strings.HasPrefix(l.path, p.below+"/")
}
