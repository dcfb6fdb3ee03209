package agent

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
)

// applyFiltered gives a route to a driver that has the capabilities for it. The plan has checked them, but a node may
// have an older driver since, and that would ignore the filters.
func (c *carrier) applyFiltered(ctx context.Context, driver sdk.Traffic, route *core.Route) error {
	converted := driverhost.Route(*route)
	if route.Spec.Prefer == core.PreferNode {
		c.agent.preferOwn(route, converted.Pools)
	}
	needs := converted.Needs()
	if len(needs) == 0 {
		return driver.Apply(ctx, converted)
	}
	d, err := driver.Describe(ctx)
	if err != nil {
		return err
	}
	for _, need := range needs {
		if !slices.Contains(d.Capabilities, need) {
			return errors.Join(sdk.Unsupported("the driver %s of this node lacks the capability %q: upgrade it", d.Name, need),
				closeGuarded(ctx, driver, converted))
		}
	}
	if slices.Contains(needs, sdk.CapBasicAuth) {
		converted.Filters.BasicAuth.UsersFile = c.usersFile
	}
	return driver.Apply(ctx, converted)
}

// closeGuarded applies a guarded route without endpoints, so that neither its previous state nor an open route serves
// its requests. It leaves the route's generation to a driver that can apply all of it.
func closeGuarded(ctx context.Context, driver sdk.Traffic, route sdk.Route) error {
	if !route.Filters.IsGuarded() {
		return nil
	}
	route.Filters, route.Pools, route.Sticky = nil, nil, nil
	route.Generation--
	return driver.Apply(ctx, route)
}

// updateUsersFile writes the users of a route's basic authentication to a file in memory, beside the certificates. It
// returns the path also if the users cannot be obtained: the driver refuses requests until the file exists.
func (a *Agent) updateUsersFile(ctx context.Context, route *core.Route) (path string, err error) {
	if route.Users == nil || route.Removed {
		return "", nil
	}
	c := &a.certificates
	c.mu.Lock()
	defer c.mu.Unlock()
	err = a.openCertificates()
	if err != nil {
		return "", err
	}
	path = c.folder.Path(usersFileID(route.Users), 0)
	_, err = os.Stat(path)
	if err == nil {
		return path, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	data, err := a.cfg.Certificates.Users(ctx, route.Name, *route.Users)
	if err == nil {
		err = c.write(usersFileID(route.Users), path, data)
	}
	if err != nil {
		return path, sdk.Unavailable(0, "the secret %q of basic_auth cannot be read: %w", route.Users.Name, err)
	}
	return path, nil
}

// usersFileID gives the id of the file for a value of a secret. No host has such a name.
func usersFileID(pin *core.SecretPin) string { return "users~" + pin.ID }
