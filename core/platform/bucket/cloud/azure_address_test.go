package cloud

import (
	"net/url"
	"strings"
	"testing"
)

// These are the URLs that 1.0.0 has used. The test sends no request.
func TestAddressesOfAzure(t *testing.T) {
	for _, c := range []struct{ options, token, want, refusal string }{
		{want: "https://acme.blob.core.windows.net/backups"},
		{options: "storage_account=other", want: "https://other.blob.core.windows.net/backups"},
		{options: "domain=blob.stack.example", want: "https://acme.blob.stack.example/backups"},
		{options: "domain=files.example&cdn=true", want: "https://files.example/backups"},
		{options: "protocol=http&domain=localhost:10000", want: "http://localhost:10000/acme/backups"},
		{options: "domain=azurite.example:10000&localemu=1", want: "https://azurite.example:10000/acme/backups"},
		{token: "sig=a%2Bb&sp=rw", want: "https://acme.blob.core.windows.net/backups?sig=a%2Bb&sp=rw"},

		{options: "domain=files.example", token: "sig=x", refusal: "only the environment"},
		{options: "storage_account=other", token: "sig=x", refusal: "only the environment"},
		{options: "protocol=http", token: "sig=x", refusal: "only the environment"},
		{options: "storage_account=", refusal: "set AZURE_STORAGE_ACCOUNT"},
		{options: "protocol=ftp", refusal: "neither https nor http"},
		{options: "cdn=perhaps", refusal: "true or false"},
		{options: "cdn=1&cdn=0", refusal: "more than once"},
		{options: "region=west", refusal: `no option "region"`},
	} {
		for _, name := range []string{"DOMAIN", "PROTOCOL", "IS_CDN", "IS_LOCAL_EMULATOR", "CONNECTION_STRING"} {
			t.Setenv("AZURE_STORAGE_"+name, "")
		}
		t.Setenv("AZURE_STORAGE_ACCOUNT", "acme")
		t.Setenv("AZURE_STORAGE_SAS_TOKEN", c.token)

		got, err := containerURL(&url.URL{Scheme: "azblob", Host: "backups", RawQuery: c.options})
		if got != c.want {
			t.Errorf("%q leads to %q (%v), want %q", c.options, got, err, c.want)
		}
		if err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%q is refused with %q, want %q", c.options, err, c.refusal)
		}
	}
}
