package sdktest

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"

	"github.com/instarhq/instar/sdk"
)

var computeFailed = []computeCheck{
	{
		"create/failed-leaves-nothing",
		"I4: a Create that fails returns InvalidConfig or Unavailable and leaves nothing; the id can be used again",
		func(c *computeRun) {
			c.needs(c.Fails != nil, "Fails")
			spec := c.spec()
			failing := spec
			failing.Config = c.Fails
			for range 2 {
				_, err := c.Driver.Create(c.Context(), failing)
				if code := sdk.CodeOf(err); code != sdk.CodeInvalidConfig && code != sdk.CodeUnavailable {
					c.Errorf("Create of an instance that cannot start: %v (code %q), want code %q or %q",
						err, code, sdk.CodeInvalidConfig, sdk.CodeUnavailable)
				}
				c.nothingOf(spec.ID)
			}
			c.create(spec)
			c.running(spec.ID)
		},
	},
	{
		"secrets/instance",
		"the environment and files of an instance never appear in errors, in its description or in the driver's log",
		func(c *computeRun) {
			secret := newID("s3cret")
			spec := c.spec()
			spec.Env = map[string]string{"CONFORMANCE": secret}
			if c.Mounts {
				spec.Mounts = []sdk.Mount{{Path: "conformance/data.txt", Data: []byte(secret)}}
			}
			refused := spec
			refused.Config = withAttribute(c, spec.Config, "no_such_attribute", `1`)
			_, err := c.Driver.Create(c.Context(), refused)
			wantNoSecret(c, "the error of a refused Create", errorText(err), secret)
			if c.Fails != nil {
				refused.Config = c.Fails
				_, err = c.Driver.Create(c.Context(), refused)
				wantNoSecret(c, "the error of a failed Create", errorText(err), secret)
			}
			made := c.create(spec)
			other := spec
			other.Revision, other.RevisionDigest = 2, digest("revision 2")
			_, err = c.Driver.Create(c.Context(), other)
			wantNoSecret(c, "the error of a Create with another revision", errorText(err), secret)
			for what, i := range map[string]sdk.Instance{"Create": made, "Inspect": c.running(spec.ID)} {
				wantNoSecret(c, "the answer of "+what, plainText(c, i), secret)
			}
			c.destroy(spec.ID)
			c.wantNotLogged(c, secret)
		},
	},
	{"secrets/workload", "an error or log line of Create never repeats a sensitive value", func(c *computeRun) {
		secret := newID("s3cret")
		spec := c.spec()
		tried := checkSecrets(c, describe(c.Context(), c, c.Driver).Workload, spec.Config, secret,
			func(config json.RawMessage) error {
				refused := spec
				refused.Config = config
				_, err := c.Driver.Create(c.Context(), refused)
				return err
			})
		if tried == 0 {
			c.Skipf("not run: no attribute of the workload's schema is sensitive")
		}
		c.wantNotLogged(c, secret)
	}},
	{"secrets/given", "the instance gets secrets unchanged, in its environment and as files", func(c *computeRun) {
		c.needsCapability(sdk.CapSecrets)
		c.needsShows()
		spec := c.spec()
		spec.Config = c.Shows
		spec.Env = map[string]string{"CONFORMANCE": "postgres://web:${secret.db-password}@db"}
		spec.Secrets = map[string][]byte{"db-password": []byte("${instance.id} $${x} 🦀$")}
		want := []string{"postgres://web:${instance.id} $${x} 🦀$@db"}
		if c.Mounts {
			spec.Mounts = []sdk.Mount{
				{Path: "conformance/data.txt", Data: []byte("first\n${secret.db-password}\n"), Secret: true},
			}
			want = append(want, "first", "${secret.db-password}")
		}
		c.create(spec)
		c.shows(spec.ID, want)
	}},
	{
		"secrets/not-kept",
		"no file of the state directory holds a secret, or its digest, while the instance runs and after it",
		func(c *computeRun) {
			c.needsCapability(sdk.CapSecrets)
			if c.Configure.StateDir == "" {
				c.Skipf("not run: the fixture has no state directory")
			}
			secret := newID("s3cret")
			spec := c.spec()
			spec.Env = map[string]string{"CONFORMANCE": "${secret.one}"}
			spec.Secrets = map[string][]byte{"one": []byte(secret)}
			if c.Mounts {
				spec.Mounts = []sdk.Mount{{Path: "conformance/data.txt", Data: []byte(secret), Secret: true}}
			}
			made := c.create(spec)
			wantNoSecret(c, "the answer of Create", plainText(c, made), secret)
			sum := sha256.Sum256([]byte(secret))
			look := func(when string) {
				for _, text := range []string{
					secret, hex.EncodeToString(sum[:]), base64.StdEncoding.EncodeToString([]byte(secret)),
				} {
					for _, path := range filesWith(c, c.Configure.StateDir, text) {
						c.Errorf("%s, %s holds the secret or its digest", when, path)
					}
				}
			}
			look("while the instance runs")
			c.destroy(spec.ID)
			look("after Destroy")
			c.wantNotLogged(c, secret)
		},
	},
	{
		"destroy/leaves-no-data", "Destroy removes the instance's environment and files from the state directory",
		func(c *computeRun) {
			if c.Configure.StateDir == "" {
				c.Skipf("not run: the fixture has no state directory")
			}
			secret := newID("left-behind")
			spec := c.spec()
			spec.Env = map[string]string{"CONFORMANCE": secret}
			if c.Mounts {
				spec.Mounts = []sdk.Mount{{Path: "conformance/data.txt", Data: []byte(secret)}}
			}
			c.create(spec)
			c.destroy(spec.ID)
			for _, path := range filesWith(c, c.Configure.StateDir, secret) {
				c.Errorf("after Destroy, %s still contains data of the instance", path)
			}
		},
	},
}
