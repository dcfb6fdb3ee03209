package sdktest

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

// refusal is a configuration that a schema does not allow, and the attribute that is wrong.
type refusal struct {
	attribute string
	config    json.RawMessage
	why       string
}

// refusals returns configurations that a driver with this schema must refuse. Each has one change to a valid
// configuration.
func refusals(t T, schema sdk.Schema, sound json.RawMessage) []refusal {
	t.Helper()
	if err := sdk.Decode(schema, sound, &map[string]any{}); err != nil {
		t.Errorf("the schema of Describe refuses the configuration of the checks, and so would the daemon: %v", err)
	}

	list := []refusal{{"no_such_attribute", withAttribute(t, sound, "no_such_attribute", `1`), "an unknown attribute"}}
	for _, a := range schema {
		if wrong := wrongValue(a.Type); wrong != "" {
			list = append(list, refusal{a.Name, withAttribute(t, sound, a.Name, wrong), "a value of another type"})
		}
		if a.Required {
			list = append(list, refusal{a.Name, withAttribute(t, sound, a.Name, ""), "a required attribute that is missing"})
		}
	}
	return list
}

// wrongValue returns JSON that is not a value of the type, or an empty text if every JSON value is one.
func wrongValue(t cty.Type) string {
	switch {
	case t.Equals(cty.DynamicPseudoType):
		return ""
	case t.IsMapType(), t.IsObjectType():
		return `["of another type"]`
	default:
		return `{"of": "another type"}`
	}
}

// checkRefusals checks that every configuration is refused, with an error that names the attribute.
func checkRefusals(t T, list []refusal, try func(json.RawMessage) error) {
	t.Helper()
	for _, r := range list {
		err := try(r.config)
		var e *sdk.Error
		if !errors.As(err, &e) || e.Code != sdk.CodeInvalidConfig {
			t.Errorf("%s, %q: got %v (code %q), want code %q", r.why, r.attribute, err, sdk.CodeOf(err), sdk.CodeInvalidConfig)
			continue
		}
		rest, ok := strings.CutPrefix(e.Attribute, r.attribute)
		if !ok || (rest != "" && rest[0] != '.' && rest[0] != '[') {
			t.Errorf("%s: the error %q is about attribute %q, want %q", r.why, err, e.Attribute, r.attribute)
		}
	}
}

// checkSecrets sets the sensitive attributes of a schema to invalid values, and checks that no error contains them.
func checkSecrets(
	t T, schema sdk.Schema, sound json.RawMessage, secret string, try func(json.RawMessage) error,
) (tried int) {
	t.Helper()
	for _, a := range schema {
		if !a.Sensitive {
			continue
		}
		tried++
		for _, value := range secretValues(a.Type, secret) {
			config := withAttribute(t, sound, a.Name, value)
			wantNoSecret(t, "an error about attribute "+a.Name, errorText(try(config)), secret)
			config = withAttribute(t, config, "no_such_attribute", `1`)
			wantNoSecret(t, "an error about another attribute than "+a.Name, errorText(try(config)), secret)
		}
	}
	return tried
}

// secretValues returns JSON values that contain a secret: one of the type if the type is primitive, and one of another
// type.
func secretValues(t cty.Type, secret string) []string {
	quoted := `"` + secret + `"`
	values := []string{`{` + quoted + `: ` + quoted + `}`, `[` + quoted + `]`}
	if t.IsPrimitiveType() {
		values = append(values, quoted)
	}
	return values
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func wantNoSecret(t T, where, text, secret string) {
	t.Helper()
	if strings.Contains(text, secret) {
		t.Errorf("%s contains the secret in plain text", where)
	}
}

// checkSchemas checks both schemas of a description.
func checkSchemas(t T, d sdk.Description) {
	t.Helper()
	for what, schema := range map[string]sdk.Schema{"target": d.Target, "workload": d.Workload} {
		if err := schema.Validate(); err != nil {
			t.Errorf("%s schema: %v", what, err)
		}
		for _, a := range schema {
			if a.Sensitive && a.Default != cty.NilVal && !a.Default.IsNull() {
				t.Errorf("%s schema: attribute %q is sensitive and has a default, which is public", what, a.Name)
			}
		}
	}
}

// describe returns the driver's description, and fails the check if Describe fails.
func describe(ctx context.Context, t T, d sdk.Driver) sdk.Description {
	t.Helper()
	desc, err := d.Describe(ctx)
	if err != nil {
		t.Fatalf("Describe: %v", err)
	}
	return desc
}
