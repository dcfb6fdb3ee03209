package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
)

// ruleCase is a service, or a change of one, that a rule refuses or lets pass.
type ruleCase struct {
	name    string
	rule    core.PolicyRule
	change  func(*policy.Service)
	verb    string // default apply; "-": it runs already
	at      time.Time
	refuses string // a part of the message; empty: it passes
}

func source(text string) func(*policy.Service) {
	return func(s *policy.Service) {
		s.Declared.Spec.Artifact = core.Artifact{Source: text, Digest: core.Digest("sha256:" + strings.Repeat("a", 64))}
	}
}

func compute(driver, config string) func(*policy.Service) {
	return func(s *policy.Service) {
		s.Declared.Spec.Compute = core.Compute{Driver: driver, Config: []byte(config)}
	}
}

func count(n int) func(*policy.Service) {
	return func(s *policy.Service) { s.Declared.Count = n }
}

func scaled(low, high int) func(*policy.Service) {
	return func(s *policy.Service) { s.Declared.Scale = &core.ScaleSpec{Min: low, Max: high, Mode: core.ScaleActs} }
}

func limited(cpu, memory int64) func(*policy.Service) {
	return func(s *policy.Service) { s.Declared.Spec.Resources = core.Resources{CPU: cpu, Memory: memory} }
}

func aged(ages ...time.Duration) func(*policy.Service) {
	return func(s *policy.Service) {
		for _, age := range ages {
			s.Instances = append(s.Instances, core.Instance{Created: noon.Add(-age)})
		}
	}
}

// has is a service with vulnerabilities.
func has(found ...core.Vulnerability) func(*policy.Service) {
	return func(s *policy.Service) {
		s.Declared.Contents = func() policy.Contents { return policy.Contents{Open: found} }
	}
}

func flaw(severity core.AdvisorySeverity) core.Vulnerability {
	return core.Vulnerability{
		ID: "CVE-2021-44228", Package: "log4j-core", Version: "2.14.1", Severity: severity, Since: noon.Add(-10 * day),
	}
}

func from(places ...string) core.PolicyRule {
	return core.PolicyRule{Name: "registries", Registries: places}
}

func frozen(from, to, zone string) core.PolicyRule {
	return core.PolicyRule{Name: "freeze", Windows: []core.PolicyWindow{{Name: "quiet", From: from, To: to, Zone: zone}}}
}

func when(text string) time.Time {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		panic(err)
	}
	return t
}

const day = 24 * time.Hour

var ruleCases = []ruleCase{
	{name: "pinned by a checksum", rule: core.PolicyRule{Name: "pinned"}},
	{
		name: "pinned by a digest", rule: core.PolicyRule{Name: "pinned"},
		change: source("registry.example/web@sha256:" + strings.Repeat("b", 64)),
	},
	{
		name: "pinned by a tag and a digest", rule: core.PolicyRule{Name: "pinned"},
		change: source("registry.example/web:1@sha256:" + strings.Repeat("b", 64)),
	},
	{
		name: "the id of an image", rule: core.PolicyRule{Name: "pinned"},
		change: source("sha256:" + strings.Repeat("b", 64)),
	},
	{
		name: "a tag", rule: core.PolicyRule{Name: "pinned"}, change: source("registry.example/web:1.4"),
		refuses: "name it by its digest",
	},
	{name: "a file", rule: core.PolicyRule{Name: "pinned"}, change: source("/srv/web.tar.gz"), refuses: "add a checksum"},
	{name: "no artifact", rule: core.PolicyRule{Name: "pinned"}, change: source(""), refuses: "it has no artifact"},

	{name: "the registry", rule: from("registry.example")},
	{name: "a folder of it", rule: from("registry.example/shop")},
	{
		name: "another folder", rule: from("registry.example/sho"),
		refuses: "comes from registry.example; allowed are registry.example/sho",
	},
	{
		name: "a name that begins like it", rule: from("registry.example"), change: source("registry.example.org/web"),
		refuses: "comes from registry.example.org",
	},
	{
		name: "a folder that is called like it", rule: from("registry.example"),
		change: source("evil.example/registry.example/web"), refuses: "comes from evil.example",
	},
	{name: "the same with capitals", rule: from("Registry.Example"), change: source("registry.example/web")},
	{
		name: "another port", rule: from("registry.example"), change: source("registry.example:5000/web"),
		refuses: "comes from registry.example:5000",
	},
	{name: "an image without a host", rule: from("docker.io/library"), change: source("nginx")},
	{
		name: "an image of a user", rule: from("docker.io/library"), change: source("someone/nginx"),
		refuses: "comes from docker.io",
	},
	{
		name: "an image without a host elsewhere", rule: from("registry.example"), change: source("nginx"),
		refuses: "comes from docker.io",
	},
	{name: "the old name of docker.io", rule: from("docker.io"), change: source("index.docker.io/library/nginx")},
	{name: "its old name in the rule", rule: from("index.docker.io/someone"), change: source("someone/nginx")},
	{name: "any host below a name", rule: from("*.example"), change: source("eu.registry.example/web")},
	{
		name: "the name itself", rule: from("*.registry.example"), change: source("registry.example/web"),
		refuses: "comes from registry.example",
	},
	{
		name: "a URL", rule: from("https://files.example/releases"),
		change: source("https://files.example/releases/web-1.tar.gz"),
	},
	{
		name: "a URL in the clear", rule: from("https://files.example/releases"),
		change: source("http://files.example/releases/web-1.tar.gz"), refuses: "comes from files.example",
	},
	{
		name: "a URL that leaves the folder", rule: from("files.example/releases"),
		change: source("https://files.example/releases/../web-1.tar.gz"), refuses: "comes from files.example",
	},
	{
		name: "a URL that leaves it in disguise", rule: from("files.example/releases"),
		change: source("https://files.example/releases/%2e%2e/web-1.tar.gz"), refuses: "comes from files.example",
	},
	{
		name: "a URL with the host as its user", rule: from("files.example"),
		change: source("https://files.example@evil.example/web"), refuses: "comes from evil.example",
	},
	{name: "the usual port of a URL", rule: from("files.example"), change: source("https://files.example:443/web")},
	{name: "a file below a folder", rule: from("/srv/releases"), change: source("/srv/releases/web.tar.gz")},
	{
		name: "a file that leaves it", rule: from("/srv/releases"), change: source("/srv/releases/../web.tar.gz"),
		refuses: "comes from a file",
	},
	{name: "a file", rule: from("registry.example"), change: source("/srv/web.tar.gz"), refuses: "comes from a file"},
	{
		name: "an image's id", rule: from("registry.example"), change: source("sha256:" + strings.Repeat("b", 64)),
		refuses: "comes from no registry",
	},
	{
		name: "what cannot be read", rule: from("registry.example"), change: source("registry.example/Web:::"),
		refuses: "comes from no registry",
	},
	{name: "nothing to fetch", rule: from("registry.example"), change: source("")},

	{name: "an allowed driver", rule: core.PolicyRule{Name: "drivers", Drivers: []string{"docker"}}},
	{
		name: "another driver", rule: core.PolicyRule{Name: "drivers", Drivers: []string{"docker"}},
		change: compute("process", "{}"), refuses: `the driver "process" runs it; allowed are docker`,
	},

	{name: "with limits", rule: core.PolicyRule{Name: "limits"}},
	{name: "without", rule: core.PolicyRule{Name: "limits"}, change: limited(0, 0), refuses: "it has no limits"},
	{
		name: "without one of memory", rule: core.PolicyRule{Name: "limits"}, change: limited(500, 0),
		refuses: "no limit of memory",
	},
	{
		name: "without one of the processor", rule: core.PolicyRule{Name: "limits"}, change: limited(0, 1<<30),
		refuses: "no limit of the processor",
	},
	{name: "the most", rule: core.PolicyRule{Name: "limits", Most: core.Resources{CPU: 500, Memory: 256 << 20}}},
	{
		name: "more processor", rule: core.PolicyRule{Name: "limits", Most: core.Resources{CPU: 499}},
		refuses: "may use 0.5 cores, at most 0.499 cores are allowed",
	},
	{
		name: "more memory", rule: core.PolicyRule{Name: "limits", Most: core.Resources{Memory: 128 << 20}},
		refuses: "may use 256MiB of memory, at most 128MiB are allowed",
	},

	{name: "a user of its own", rule: core.PolicyRule{Name: "no-root"}},
	{
		name: "the image's user", rule: core.PolicyRule{Name: "no-root"}, change: compute("docker", "{}"),
		refuses: "as the image's user",
	},
	{
		name: "root", rule: core.PolicyRule{Name: "no-root"}, change: compute("docker", `{"user":"root"}`),
		refuses: "it runs as root",
	},
	{
		name: "root with a group", rule: core.PolicyRule{Name: "no-root"},
		change: compute("docker", `{"user":"root:1000"}`), refuses: "it runs as root",
	},
	{
		name: "the number of root", rule: core.PolicyRule{Name: "no-root"}, change: compute("docker", `{"user":"0"}`),
		refuses: "it runs as root",
	},
	{
		name: "the number in other spellings", rule: core.PolicyRule{Name: "no-root"},
		change: compute("docker", `{"user":"+00:0"}`), refuses: "it runs as root",
	},
	{
		name: "a group alone", rule: core.PolicyRule{Name: "no-root"}, change: compute("docker", `{"user":":1000"}`),
		refuses: "it runs as root",
	},
	{name: "a process", rule: core.PolicyRule{Name: "no-root"}, change: compute("process", "{}")},
	{
		name: "a process of root", rule: core.PolicyRule{Name: "no-root"},
		change: compute("process", `{"user":"root"}`), refuses: "it runs as root",
	},
	{
		name: "a driver without users", rule: core.PolicyRule{Name: "no-root"},
		change: compute("libvirt", `{"disk":"/dev/vda"}`),
	},

	{
		name: "young instances", rule: core.PolicyRule{Name: "max-age", MaxAge: core.Duration(30 * day)}, verb: "-",
		change: aged(day, 30*day),
	},
	{
		name: "old instances", rule: core.PolicyRule{Name: "max-age", MaxAge: core.Duration(30 * day)}, verb: "-",
		change: aged(day, 31*day, 45*day), refuses: "2 of its instances run for longer than 30d, the oldest since 2026-11-08",
	},
	{
		name: "a change of a service with old instances",
		rule: core.PolicyRule{Name: "max-age", MaxAge: core.Duration(30 * day)}, change: aged(31 * day),
	},

	{name: "a health check", rule: core.PolicyRule{Name: "health"}},
	{
		name: "none", rule: core.PolicyRule{Name: "health"},
		change: func(s *policy.Service) { s.Declared.Spec.Health = nil }, refuses: "it has no health check",
	},
	{
		name: "nothing to check", rule: core.PolicyRule{Name: "health"},
		change: func(s *policy.Service) { s.Declared.Spec.Health, s.Declared.Spec.Ports = nil, nil },
	},

	{name: "several instances", rule: core.PolicyRule{Name: "instances"}, change: count(2)},
	{
		name: "one instance", rule: core.PolicyRule{Name: "instances"}, change: count(1),
		refuses: "it has 1 instance, it must have at least 2",
	},
	{name: "switched off", rule: core.PolicyRule{Name: "instances"}, change: count(0)},
	{
		name: "too few", rule: core.PolicyRule{Name: "instances", Least: 4}, change: count(3),
		refuses: "it has 3 instances, it must have at least 4",
	},
	{
		name: "scaling down to one", rule: core.PolicyRule{Name: "instances"}, change: scaled(1, 9),
		refuses: "automatic scaling may leave it 1 instance",
	},
	{name: "scaling down to two", rule: core.PolicyRule{Name: "instances"}, change: scaled(2, 9)},

	{name: "nothing known", rule: core.PolicyRule{Name: "vulnerabilities"}},
	{
		name: "nothing known, which must be", rule: core.PolicyRule{Name: "vulnerabilities", Known: true},
		refuses: "it is not known whether it has vulnerabilities: nothing was looked up",
	},
	{
		name: "a critical one", rule: core.PolicyRule{Name: "vulnerabilities"},
		change: has(flaw(core.AdvisoryCritical)), refuses: "it has CVE-2021-44228 in log4j-core 2.14.1 (critical)",
	},
	{name: "a high one", rule: core.PolicyRule{Name: "vulnerabilities"}, change: has(flaw(core.AdvisoryHigh))},
	{
		name: "a high one, which counts", rule: core.PolicyRule{Name: "vulnerabilities", Severity: core.AdvisoryHigh},
		change: has(flaw(core.AdvisoryHigh)), refuses: "(high)",
	},
	{
		name: "one of unknown severity", rule: core.PolicyRule{Name: "vulnerabilities", Severity: core.AdvisoryLow},
		change: has(flaw(core.AdvisoryUnknown)), refuses: "counts as medium",
	},
	{
		name: "unknown is not high", rule: core.PolicyRule{Name: "vulnerabilities", Severity: core.AdvisoryHigh},
		change: has(flaw(core.AdvisoryUnknown)),
	},
	{
		name: "one of these days", rule: core.PolicyRule{Name: "vulnerabilities", Grace: core.Duration(10*day + time.Second)},
		change: has(flaw(core.AdvisoryCritical)),
	},
	{
		name: "one for too long", rule: core.PolicyRule{Name: "vulnerabilities", Grace: core.Duration(10 * day)},
		verb: "-", change: has(flaw(core.AdvisoryCritical)), refuses: "CVE-2021-44228",
	},
	{
		name: "one that became critical", rule: core.PolicyRule{Name: "vulnerabilities", Grace: core.Duration(5 * day)},
		change: has(func() core.Vulnerability {
			v := flaw(core.AdvisoryCritical)
			v.Raised = []core.Raise{
				{At: v.Since, Severity: core.AdvisoryLow}, {At: noon.Add(-day), Severity: core.AdvisoryCritical},
			}
			return v
		}()),
	},
	{
		name: "one that nothing mends", rule: core.PolicyRule{Name: "vulnerabilities", Fixable: true},
		change: has(flaw(core.AdvisoryCritical)),
	},
	{
		name: "one that attackers do not use", rule: core.PolicyRule{Name: "vulnerabilities", Exploited: true},
		change: has(flaw(core.AdvisoryCritical)),
	},
	{
		name: "a low one that they use", rule: core.PolicyRule{Name: "vulnerabilities", Exploited: true},
		change:  has(core.Vulnerability{ID: "CVE-1", Severity: core.AdvisoryLow, Exploited: true, Fixed: []string{"2"}}),
		refuses: "(low, exploited, fixed in 2)",
	},

	{name: "what was never patched", rule: core.PolicyRule{Name: "patched"}},
	{name: "what was patched away", rule: core.PolicyRule{Name: "patched"}, change: func(s *policy.Service) {
		s.Declared.Contents = func() policy.Contents { return policy.Contents{Blocked: []string{"CVE-2021-44228"}} }
	}, refuses: "its artifact was replaced because of CVE-2021-44228"},

	{
		name: "before the weekend", rule: frozen("Fri 16:00", "Mon 08:00", "Europe/Berlin"), at: when("2026-12-18T14:59:00Z"),
	},
	{
		name: "at its beginning", rule: frozen("Fri 16:00", "Mon 08:00", "Europe/Berlin"),
		at: when("2026-12-18T15:00:00Z"), refuses: `no changes are made during "quiet", which ends Mon 2026-12-21 08:00 CET`,
	},
	{name: "at its end", rule: frozen("Fri 16:00", "Mon 08:00", "Europe/Berlin"), at: when("2026-12-21T07:00:00Z")},
	{
		name: "the same in summer", rule: frozen("Fri 16:00", "Mon 08:00", "Europe/Berlin"),
		at: when("2026-07-17T14:00:00Z"), refuses: "08:00 CEST",
	},
	{
		name: "clocks are set forward within", rule: frozen("Fri 16:00", "Mon 08:00", "Europe/Berlin"),
		at: when("2026-03-30T05:59:00Z"), refuses: "Mon 2026-03-30 08:00 CEST",
	},
	{
		name: "and it ends by the new time", rule: frozen("Fri 16:00", "Mon 08:00", "Europe/Berlin"),
		at: when("2026-03-30T06:00:00Z"),
	},
	{
		name: "holidays", rule: frozen("2026-12-23 12:00", "2027-01-04 08:00", "UTC"), at: noon,
		refuses: "ends Mon 2027-01-04 08:00 UTC",
	},
	{name: "before the holidays", rule: frozen("2026-12-23 12:00", "2027-01-04 08:00", "UTC"), at: noon.Add(-time.Second)},
	{name: "after the holidays", rule: frozen("2026-12-19 18:00", "2026-12-23 12:00", "UTC"), at: noon},
	{name: "a year later", rule: frozen("2026-12-19 18:00", "2027-01-04 08:00", "UTC"), at: noon.AddDate(1, 0, 0)},
	{
		name: "a time that clocks leave out", rule: frozen("2026-03-29 02:30", "2026-03-29 12:00", "Europe/Berlin"),
		at: when("2026-03-29T01:00:00Z"), refuses: "no changes",
	},
	{name: "a rollback in a freeze", rule: frozen("00:00", "23:59", "UTC"), verb: "rollback"},
	{name: "the autoscaler in a freeze", rule: frozen("00:00", "23:59", "UTC"), verb: "autoscale"},
	{
		name: "a checkpoint in a freeze", rule: frozen("00:00", "23:59", "UTC"), verb: "return",
		refuses: "no changes are made",
	},
	{name: "what runs in a freeze", rule: frozen("00:00", "23:59", "UTC"), verb: "-"},
	{
		name: "a freeze of rollbacks",
		rule: core.PolicyRule{Name: "freeze", Verbs: []string{"rollback"}, Windows: frozen("00:00", "23:59", "UTC").Windows},
		verb: "rollback", refuses: "no changes",
	},
}

// TestRules evaluates each built-in rule for services that it must refuse, and for others that it must allow.
func TestRules(t *testing.T) {
	seen := map[string]map[bool]bool{}
	for _, c := range append(ruleCases, signatureCases()...) {
		t.Run(c.rule.Name+"/"+c.name, func(t *testing.T) {
			s := web()
			if c.change != nil {
				c.change(&s)
			}
			q := &policy.Question{Now: noon, Change: &policy.Change{Verb: "apply"}, Services: []policy.Service{s}}
			switch c.verb {
			case "":
			case "-":
				q.Change = nil
			default:
				q.Change.Verb = c.verb
			}
			if !c.at.IsZero() {
				q.Now = c.at
			}
			set := policy.Compile([]core.Policy{{Name: "p", Spec: core.PolicySpec{Level: core.PolicyDenies, Rule: &c.rule}}})
			verdicts := set.Evaluate(q)
			switch {
			case c.refuses == "" && len(verdicts) > 0:
				t.Errorf("it does not pass: %+v", verdicts[0])
			case c.refuses != "" && len(verdicts) == 0:
				t.Errorf("it passes, and must be refused: %s", c.refuses)
			case c.refuses != "" && (verdicts[0].Failure != "" || !strings.Contains(verdicts[0].Message, c.refuses)):
				t.Errorf("verdict %+v, want the message %q", verdicts[0], c.refuses)
			}
		})
		if seen[c.rule.Name] == nil {
			seen[c.rule.Name] = map[bool]bool{}
		}
		seen[c.rule.Name][c.refuses != ""] = true
	}
	for _, name := range policy.Rules() {
		if !seen[name][true] || !seen[name][false] {
			t.Errorf("rule %q has no case that it refuses, or none that it lets pass", name)
		}
	}
}
