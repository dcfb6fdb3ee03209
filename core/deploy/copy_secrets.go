package deploy

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// checkOwnSecret refuses a secret that replaces one of the original only by its name: another deployer has chosen its services, and none of
// them belongs to the copy or the original. That deployer would choose a value for services that it may not change (I12).
func (c *copier) checkOwnSecret(own *core.Secret, service string) error {
	isRelated := func(name string) bool { return c.isCopied(name) || c.isCopied(strings.TrimPrefix(name, c.named(""))) }
	if !IsUnconfirmed(c.r, own, c.caller.Principal) || slices.ContainsFunc(own.Services, isRelated) {
		return nil
	}
	return core.Errorf(core.CodeConflict, "service %q would get the secret %q, which a deployer has set for other services: %s",
		service, own.Name, strings.Join(own.Services, ", ")).WithObject(core.KindSecret, own.Name).
		WithHint("choose another name for the copy, or add the service %s to the secret", service)
}
