package driverhost

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

func TestDigestOfSettingsDoesNotDependOnCredentials(t *testing.T) {
	driver := core.Driver{Target: []core.Attribute{{Name: "url"}, {Name: "env"}, {Name: "command"}}}
	const config = `{"url":"https://u:PASSWORD@MACHINE/production-SITE?tenant=TENANT\u0026token=PASSWORD",
		"env":{"A":"PASSWORD","AWS_REGION":"PLACE"},"command":["lb","ARGUMENT"]}`

	for part, counts := range map[string]bool{
		"PASSWORD": false, "MACHINE": true, "TENANT": true, "PLACE": true, "SITE": true, "ARGUMENT": true,
	} {
		other := json.RawMessage(strings.ReplaceAll(config, part, "other"))
		if differs := digestSettings(driver, other) != digestSettings(driver, json.RawMessage(config)); differs != counts {
			t.Errorf("another %s changes the digest: %t", part, differs)
		}
	}
}

func TestRefusalOfAVendorGetsAHintAndLosesCredentials(t *testing.T) {
	vm := &target{key: targetKey{core.DriverCompute, "vm", "eu"}}
	vm.noteSecrets(&session{}, json.RawMessage(`{"token":"hunter22"}`))
	schema := sdk.Schema{{Name: "sizes", AllowedBy: "allowed_sizes"}}

	err := vm.scrubError(t.Context(), addHint(schema, sdk.InvalidConfig("sizes[0]", "hunter22 lacks it in allowed_sizes")))
	isClean := strings.HasPrefix(err.Error(), "sizes[0]: (masked) lacks") && sdk.CodeOf(err) == sdk.CodeInvalidConfig
	if !isClean || !strings.HasSuffix(err.Error(), `compute "vm" "eu" { allowed_sizes = ["VALUE"] }`) {
		t.Error(err)
	}
}
