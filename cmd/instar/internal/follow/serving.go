package follow

import (
	"fmt"
	"math"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Served has, by service, how many instances must be healthy before work goes on to the next node.
type Served map[string]int

// ServedNow returns what serves now.
func ServedNow(services []core.ServiceView) Served {
	served := Served{}
	for i := range services {
		served[services[i].Service.Name] = services[i].Healthy
	}
	return served
}

// ServedInFull wants all instances of each service, however many that will be.
func ServedInFull(services []core.ServiceView) Served {
	served := Served{}
	for i := range services {
		served[services[i].Service.Name] = math.MaxInt
	}
	return served
}

// ServedWith is for a caller that does not know what has served before the work on a node. It wants all instances
// of each service, unless that fails only on other nodes.
func ServedWith(services []core.ServiceView, node string) Served {
	served := ServedInFull(services)
	for i := range services {
		v := &services[i]
		failing := slices.Clone(v.Service.Backoff.AvoidedNodes())
		for _, t := range v.Troubles {
			failing = append(failing, t.Node)
		}

		if len(failing) > 0 && !slices.Contains(failing, node) {
			delete(served, v.Service.Name)
		}
	}
	return served
}

// Check returns an error that names the services with too few healthy instances. An operator may have scaled or
// deleted one meanwhile.
func (s Served) Check(services []core.ServiceView) error {
	var lacking []string
	for i := range services {
		svc, healthy := &services[i].Service, services[i].Healthy
		mustServe := svc.Active > 0 && !svc.Deleting
		if wanted := min(s[svc.Name], svc.Count); mustServe && healthy < wanted {
			lacking = append(lacking, fmt.Sprintf("%s (%d of %d healthy)", svc.Name, healthy, wanted))
		}
	}

	if len(lacking) == 0 {
		return nil
	}
	return fmt.Errorf("instances are missing: %s", english.Some(lacking, 5))
}
