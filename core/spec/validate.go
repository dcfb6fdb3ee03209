package spec

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// Validate checks a Set from the API: all limits that Evaluate checks, the digests of configs, and the configuration of
// drivers. The set must be normalised; Admit does both. The error has CodeInvalid and names every fault.
func Validate(set core.Set, schemas Schemas) error {
	faults := checkSet(set, schemas)
	for i := range set.Services {
		faults = append(faults, conformService(&set.Services[i], schemas, false)...)
	}
	return faultsError(faults)
}

// Admit normalises and checks a Set from the API. The result has the defaults of the drivers.
func Admit(set core.Set, schemas Schemas) (core.Set, error) {
	out := NormaliseSet(set)
	faults := checkSet(out, schemas)
	for i := range out.Services {
		faults = append(faults, conformService(&out.Services[i], schemas, true)...)
	}
	if err := faultsError(faults); err != nil {
		return core.Set{}, err
	}
	return out, nil
}

// NormaliseSet brings a set into its canonical form.
func NormaliseSet(set core.Set) core.Set {
	out := core.Set{
		Services: sorted(set.Services, func(a, b core.Declared) int { return strings.Compare(a.Name, b.Name) }),
		Configs:  sorted(set.Configs, func(a, b core.Config) int { return strings.Compare(a.Name, b.Name) }),
		Secrets:  normalSecrets(set.Secrets), Environments: normalEnvironments(set.Environments),
		Addresses: normalAddresses(set.Addresses), Drops: set.Drops,
	}
	for i := range out.Services {
		Normalise(&out.Services[i])
	}
	return out
}

// Complete returns a stored spec with defaults that drivers have added since it was stored. Specs that differ only in
// these are equal.
func Complete(s *core.Spec, schemas Schemas) core.Spec {
	d := core.Declared{Spec: *s}
	d.Spec.Routes = slices.Clone(s.Routes)
	conformService(&d, schemas, true) // attributes that a driver no longer supports stay
	return d.Spec
}

// conformService checks the configuration of all drivers of a service. With fill, it replaces each by the canonical
// form with defaults.
func conformService(d *core.Declared, schemas Schemas, fill bool) []fault {
	c := conformer{schemas: schemas}
	config := c.conform(core.DriverCompute, d.Spec.Compute.Driver, d.Spec.Compute.Config,
		pathOf("service", d.Name, "compute"))
	if fill && config != nil {
		d.Spec.Compute.Config = config
	}
	for i := range d.Spec.Routes {
		r := &d.Spec.Routes[i]
		config := c.conform(core.DriverTraffic, r.Driver, r.Config, pathOf("service", d.Name, "route", r.Name))
		if fill && config != nil {
			r.Config = config
		}
	}
	return c.faults
}

type conformer struct {
	schemas Schemas
	faults  []fault
}

// conform returns the canonical configuration, or nil if there is a fault.
func (c *conformer) conform(kind core.DriverKind, name string, config []byte, at []string) []byte {
	var driver core.Driver
	ok := false
	if c.schemas != nil {
		driver, ok = c.schemas.Driver(kind, name)
	}
	if !ok {
		text := fmt.Sprintf("No node has a %s driver named %q.", kind, name)
		if c.schemas != nil {
			text = unknownDriver(c.schemas, kind, name)
		}
		c.faults = append(c.faults, fault{below(at, "driver"), "Unknown driver", text})
		return nil
	}
	before := len(c.faults)
	if len(config) == 0 {
		config = []byte("{}")
	}
	out := conformObject(config, driver.Workload, func(attribute, text string) {
		where := below(at, "config")
		if attribute != "" {
			where = below(where, attribute)
		}
		c.faults = append(c.faults, fault{where, "Invalid driver configuration", text})
	})
	if len(c.faults) > before {
		return nil
	}
	return bytes.Clone(out)
}

// shownFaults is the number of faults in the text of an error.
const shownFaults = 5

func faultsError(faults []fault) error {
	if len(faults) == 0 {
		return nil
	}
	var b strings.Builder
	for i, f := range faults {
		if i == shownFaults {
			fmt.Fprintf(&b, " (and %d more)", len(faults)-i)
			break
		}
		if i > 0 {
			b.WriteString("; ")
		}
		if where := f.where(); where != "" {
			b.WriteString(where + ": ")
		}
		b.WriteString(strings.TrimSuffix(f.detail, "."))
	}
	return core.Errorf(core.CodeInvalid, "%s", b.String())
}
