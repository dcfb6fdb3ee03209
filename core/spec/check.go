package spec

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// Bounds of a service.
const (
	MaxCount     = 100000
	MaxSpecBytes = core.MaxValueBytes - 16<<10 // JSON of a spec; the rest is the revision's envelope
	// MaxConfigBytes is the largest content of a config, which is stored as base64 in JSON.
	MaxConfigBytes = (core.MaxValueBytes - 4<<10) / 4 * 3
)

// checker collects the errors of one set.
type checker struct {
	set     core.Set
	digests map[string]core.Digest // of the configs, by name
	faults  []fault
	schemas Schemas // may be nil
}

// checkSet checks a normalised set, except for the configuration of drivers.
func checkSet(set core.Set, schemas Schemas) []fault {
	c := &checker{set: set, schemas: schemas, digests: make(map[string]core.Digest, len(set.Configs))}
	if len(set.Services)+len(set.Configs)+len(set.Secrets) > maxBlocks {
		c.add("Too many objects", fmt.Sprintf("A set has at most %d services and configs, with its secrets.", maxBlocks))
		return c.faults
	}
	c.configs()
	c.secrets()
	seen := map[string]bool{}
	for i := range set.Services {
		d := &set.Services[i]
		if seen[d.Name] {
			c.add("Declared twice", fmt.Sprintf("The set has two services named %q.", d.Name), "service", d.Name)
			continue
		}
		seen[d.Name] = true
		s := serviceChecker{checker: c, name: d.Name, spec: &d.Spec}
		s.check(d.Count)
		s.scale(d)
		s.patch(d)
		s.startWithout(d)
		s.adoptions(d)
		s.built(d)
		s.pool(d)
		s.single(d)
		s.ensemble(d)
	}
	c.routes()
	c.environments()
	c.addresses()
	c.checkTotal()
	return c.faults
}

func (c *checker) add(summary, detail string, path ...string) {
	c.faults = append(c.faults, fault{path, summary, detail})
}

func (c *checker) checkName(what, name string, path ...string) {
	if err := core.CheckName(what, name); err != nil {
		c.add("Invalid name", sentence(err.Error()), path...)
	}
}

func (c *checker) configs() {
	seen := map[string]bool{}
	for i := range c.set.Configs {
		cfg := &c.set.Configs[i]
		c.checkName("config", cfg.Name, "config", cfg.Name, "name")
		if seen[cfg.Name] {
			c.add("Declared twice", fmt.Sprintf("The set has two configs named %q.", cfg.Name), "config", cfg.Name)
		}
		seen[cfg.Name] = true
		c.digests[cfg.Name] = cfg.Digest
		if cfg.Format != core.Format {
			c.add("Unknown format", fmt.Sprintf("The config has format %d, but this version of instar reads format %d.",
				cfg.Format, core.Format), "config", cfg.Name)
		}
		if got := core.DigestBytes(cfg.Data); cfg.Digest != got {
			c.add("Wrong digest", fmt.Sprintf("The declared digest of the config is %q, but that of its data is %q.",
				cfg.Digest, got), "config", cfg.Name, "digest")
		}
		if len(cfg.Data) > MaxConfigBytes {
			c.add("Too large", fmt.Sprintf("The config has %s, but at most %s are allowed. Put larger files into the artifact.",
				sizeText(int64(len(cfg.Data))), sizeText(MaxConfigBytes)), "config", cfg.Name, "data")
		}
	}
}

// routes checks that the names and listeners of all routes are compatible.
func (c *checker) routes() {
	var table RouteTable
	names := map[string]string{}
	for i := range c.set.Services {
		d := &c.set.Services[i]
		for j := range d.Spec.Routes {
			r := &d.Spec.Routes[j]
			if first, twice := names[r.Name]; twice {
				c.add("Declared twice",
					fmt.Sprintf("The service %q already has a route named %q. Names of routes must be unique in the cluster.",
						first, r.Name),
					"service", d.Name, "route", declaredName(r))
				continue
			}
			names[r.Name] = d.Name
			if _, ok := listenPort(r.Listen); !ok {
				continue
			}
			if other, reason := table.Conflict(r, ""); reason != "" {
				c.add("Conflicting listeners",
					fmt.Sprintf("It conflicts with the route %q of service %q: %s.", other.Route.Name, other.Service, reason),
					below(pathOf("service", d.Name, "route", declaredName(r)), listenPath(r)...)...)
			}
			table.Add(d.Name, r)
		}
	}
}

// serviceChecker checks one service of the set.
type serviceChecker struct {
	*checker
	name string
	spec *core.Spec
}

// fault adds a fault at a path within the service.
func (s *serviceChecker) fault(summary, detail string, path ...string) {
	s.add(summary, detail, below(pathOf("service", s.name), path...)...)
}

func (s *serviceChecker) check(count int) {
	s.checkName("service", s.name, "service", s.name, "name")
	if count < 0 || count > MaxCount {
		s.fault("Out of range", fmt.Sprintf("A service has 0 to %d instances, not %d.", MaxCount, count), "count")
	}
	s.artifact()
	s.compute()
	s.ports()
	s.resources()
	s.env()
	s.mounts()
	s.secrets()
	s.volumes()
	s.health()
	s.routeSpecs()
	s.rollout()
	s.placement()
	s.metrics()
	s.tasks()
	s.neighbours()
	s.duration("grace", s.spec.Grace, time.Millisecond, 24*time.Hour, "grace")
	data, err := json.Marshal(s.spec)
	switch {
	case err != nil:
		s.fault("Not representable", sentence(err.Error()))
	case len(data) > MaxSpecBytes:
		s.fault("Too large",
			fmt.Sprintf("The service has %s, but at most %s can be stored.", sizeText(int64(len(data))), sizeText(MaxSpecBytes)))
	}
}

func (s *serviceChecker) duration(name string, d core.Duration, least, most time.Duration, path ...string) {
	if d.Std() < least || d.Std() > most {
		s.fault("Out of range",
			fmt.Sprintf("%q must be between %s and %s, not %s.", name, durationText(least), durationText(most), d), path...)
	}
}

// durationText formats a duration without zero units: "24h" instead of "24h0m0s".
func durationText(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
