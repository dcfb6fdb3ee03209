package nodesettings

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestShowMasksWhatADriverDoesNotMark(t *testing.T) {
	const secret = "hunter2hunter2"
	for _, c := range []struct{ name, value, want string }{
		{"allowed_users", `["root","www"]`, `["root", "www"]`},
		{"limit", `10737418240`, `10737418240`},
		{"token_file", `"/etc/token"`, `"/etc/token"`},
		{"use_auth", `true`, `true`},
		{"endpoint", `"unix:///run/a-long-name-of-a.sock"`, `"unix:///run/a-long-name-of-a.sock"`},
		{"marked", `"SECRET"`, Masked},
		{"unknown", `"SECRET"`, Masked},
		{"apiKey", `"SECRET"`, Masked},
		{"headers", `{"X-A":"Bearer SECRET"}`, Masked},
		{"env", `{"A":"SECRET"}`, Masked},
		{"url", `"https://u:SECRET@h/v1"`, `"https://(masked)@h/v1"`},
		{"url", `"https://SECRET@h"`, `"https://(masked)@h"`},
		{"url", `"https://h/?mail=a@b&t=SECRET"`, `"https://(masked)"`},
		{"url", `"https://h/hooks/SECRET?t=SECRET"`, `"https://h/hooks/(masked)?(masked)"`},
		{"database", `"host=db password=SECRET"`, Masked},
		{"database", `"u:SECRET@tcp(db)/x"`, Masked},
		{"command", `["/bin/lb","SECRET"]`, `["/bin/lb", (masked)]`},
		{"extra", `["-p","SECRET"]`, `[(masked)]`},
		{"extra", `[{"name":"A","value":"SECRET"}]`, `[(masked)]`},
		{"options", `{"a":"b","splunk-token":"SECRET"}`, `{"a" = "b", "splunk-token" = (masked)}`},
	} {
		drivers := []core.Driver{{Kind: core.DriverTraffic, Name: "lb"}}
		if c.name != "unknown" {
			drivers[0].Target = []core.Attribute{{Name: c.name, Sensitive: c.name == "marked"}}
		}
		config := fmt.Appendf(nil, `{%q:%s}`, c.name, strings.ReplaceAll(c.value, "SECRET", secret))
		values := OfTarget(core.DriverTraffic, "lb", config)

		if got := values[c.name].Show(drivers); got != c.want {
			t.Errorf("%s is shown as %s, want %s", config, got, c.want)
		}
		public := values.Scrubber(drivers).Replace(string(config)) + fmt.Sprint(values[c.name].Locations())
		if strings.Contains(public, secret) {
			t.Errorf("the secret is in %s", public)
		}
	}
}

func TestBackendsStayDistinctWithoutCredentials(t *testing.T) {
	v := Value{JSON: json.RawMessage(`["--region","eu","--db_password=x","https://h/?tenant=a&token=y"]`)}
	if got := v.Locations(); !slices.Equal(got, []string{`"eu"`, `"a"`}) {
		t.Errorf("the locations are %v", got)
	}
	if got := WithoutPassword("https://u:x@h/p?tenant=a&api_key=y"); got != "https://h/p?tenant=a&api_key=" {
		t.Errorf("the identity is %s", got)
	}
}

func TestFiveConfigurationsKeepTheirBinaries(t *testing.T) {
	d := In(t.TempDir())
	var digests []string
	keep := func(n int, at time.Time) {
		files, pins := map[string][]byte{"a.hcl": {byte(n)}}, []Pin{{SHA256: digests[n : n+1]}}
		if err := d.Keep(Kept{Files: files, Pins: pins, Time: at}); err != nil {
			t.Fatal(err)
		}
	}
	wantBinaries := func(want string) {
		got := ""
		for n, digest := range digests {
			content, _ := os.ReadFile(d.Binary(core.DriverTraffic, "lb", digest))
			if string(content) == fmt.Sprint(n) {
				got += string(content)
			}
		}
		if got != want {
			t.Errorf("the node has the binaries %s, want %s", got, want)
		}
	}

	for n := range 7 {
		digest, err := d.AddBinary(core.DriverTraffic, "lb", strings.NewReader(fmt.Sprint(n)))
		if err != nil {
			t.Fatal(err)
		}
		digests = append(digests, digest)
		keep(n, time.Now())
	}
	wantBinaries("0123456")

	keep(4, time.Now().Add(2*unpinnedFor))
	wantBinaries("23456")
	if kept, _ := d.Kept(); len(kept) != 5 || Content(kept[0].Files)[0] != 4 || Content(kept[1].Files)[0] != 6 {
		t.Errorf("kept: %v", kept)
	}
}

func TestAnAuthorCountsOnceAndForOneContent(t *testing.T) {
	d := In(t.TempDir())
	for content, want := range map[string]string{"announced": "deploy", "edited": ""} {
		if err := d.Announce([]byte("announced"), "deploy", "why"); err != nil {
			t.Fatal(err)
		}

		first, _ := d.TakeAuthor([]byte(content))
		second, err := d.TakeAuthor([]byte("announced"))
		if first.User != want || second != (Author{}) || err != nil {
			t.Errorf("%s: first %v, then %v, %v", content, first, second, err)
		}
	}
}
