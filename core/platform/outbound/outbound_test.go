package outbound

import (
	"encoding/pem"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func certificate() string {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
}

func clearEnvironment(t *testing.T) {
	t.Helper()
	for _, name := range slices.Concat(proxyVariables, noProxyVariables, trustVariables) {
		t.Setenv(name, "")
	}
}

func TestCheck(t *testing.T) {
	ca := certificate()
	for _, c := range []struct {
		settings Settings
		blames   string
	}{
		{Settings{}, ""},
		{Settings{Proxy: "http://u:sesame%23@[fd00::1]:3128/", NoProxy: []string{".a.test", "10.0.0.0/8"}}, ""},
		{Settings{CA: "a comment\n" + ca + strings.ReplaceAll(ca, "\n", "\r\n")}, ""},
		{Settings{Proxy: "proxy.test:3128"}, "outbound.proxy"},
		{Settings{Proxy: "http://u:sesame#@proxy.test"}, "outbound.proxy"},
		{Settings{Proxy: "http://u:12/sesame@proxy.test"}, "outbound.proxy"},
		{Settings{NoProxy: []string{"https://a.test"}}, "outbound.no_proxy"},
		{Settings{CA: "/etc/company.pem"}, "outbound.ca"},
		{Settings{CA: ca + ca[:100]}, "outbound.ca"},
		{Settings{CA: ca + strings.ReplaceAll(ca, "CERTIFICATE", "PRIVATE KEY")}, "PRIVATE KEY"},
	} {
		err := c.settings.Check()
		if err == nil && c.blames == "" {
			continue
		}
		if err == nil || c.blames == "" {
			t.Fatalf("%+v: %v", c.settings, err)
		}
		if !strings.Contains(err.Error(), c.blames) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%+v: %v", c.settings, err)
		}
	}
}

func TestExportAddsToTheEnvironment(t *testing.T) {
	clearEnvironment(t)
	system := filepath.Join(t.TempDir(), "system.pem")
	if err := os.WriteFile(system, []byte("of the system"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(bundleVariable, system)
	t.Setenv("https_proxy", "http://old.test")
	t.Setenv("no_proxy", "inherited.test")

	s := Settings{Proxy: "http://new.test", NoProxy: []string{"listed.test"}, CA: "of the company"}
	if err := s.Export(filepath.Join(t.TempDir(), "new")); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(Environment(), "\n") + string(readBundle())
	for _, want := range []string{"https_proxy=http://new.test", "listed.test,inherited.test", "of the system\n", s.CA} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in:\n%s", want, got)
		}
	}
}

func TestCAIsAddedToTheFilesOfPrograms(t *testing.T) {
	clearEnvironment(t)
	own, missing := filepath.Join(t.TempDir(), "own.pem"), filepath.Join(t.TempDir(), "missing.pem")
	system := filepath.Join(t.TempDir(), "system.pem")
	for path, text := range map[string]string{own: "own", system: "system"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(bundleVariable, system)
	t.Setenv("AWS_CA_BUNDLE", own)
	t.Setenv("GIT_SSL_CAINFO", missing)
	if err := (Settings{CA: "company"}).Export(t.TempDir()); err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	for _, variable := range Environment() {
		name, path, _ := strings.Cut(variable, "=")
		got[name] = path
		if text, err := os.ReadFile(path); err == nil {
			got[name] = strings.Join(strings.Fields(strings.ReplaceAll(string(text), "# outbound.ca", "")), " ")
		}
	}
	want := map[string]string{
		"SSL_CERT_FILE": "system company", "REQUESTS_CA_BUNDLE": "system company", "NODE_EXTRA_CA_CERTS": "company",
		"AWS_CA_BUNDLE": "own company", "GIT_SSL_CAINFO": missing,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhatIsReachedDirectly(t *testing.T) {
	always := strings.Join(alwaysDirect, ",")
	for _, c := range []struct{ proxy, inherited, want string }{
		{},
		{proxy: "http://proxy.test", want: always},
		{proxy: "http://proxy.test", inherited: ".corp.test", want: always + ",.corp.test"},
		{proxy: "http://proxy.test", inherited: "*", want: "*"},
		{proxy: "http://proxy.test", inherited: "a.test, *", want: "*"},
		{proxy: "http://proxy.test", inherited: "a.test,*.corp.test", want: always + ",a.test,.corp.test"},
	} {
		clearEnvironment(t)
		t.Setenv("HTTP_PROXY", c.proxy)
		t.Setenv("NO_PROXY", c.inherited)
		if err := (Settings{}).Export(t.TempDir()); err != nil {
			t.Fatal(err)
		}

		for _, name := range noProxyVariables {
			if got := os.Getenv(name); got != c.want {
				t.Errorf("%+v: %s is %q", c, name, got)
			}
		}
	}
}

func TestWithoutSettingsOnlyLocalAddressesAreAdded(t *testing.T) {
	clearEnvironment(t)
	t.Setenv(bundleVariable, "system.pem")
	t.Setenv("https_proxy", "http://old.test")
	t.Setenv("NO_PROXY", "upper.test")
	t.Setenv("no_proxy", "lower.test")
	if err := (Settings{}).Export(t.TempDir()); err != nil {
		t.Fatal(err)
	}

	always := strings.Join(alwaysDirect, ",")
	want := []string{
		"https_proxy=http://old.test", "NO_PROXY=" + always + ",upper.test", "no_proxy=" + always + ",lower.test",
		bundleVariable + "=system.pem",
	}
	if got := Environment(); !slices.Equal(got, want) {
		t.Errorf("the environment is %q, want %q", got, want)
	}
}

func TestAdviceWithoutANode(t *testing.T) {
	hasSettings.Store(false)
	const message = `Get "https://backups.example": x509: certificate signed by unknown authority`
	if got := Advice(message); !strings.Contains(got, "SSL_CERT_FILE=") || Advice(message+got) != "" {
		t.Errorf("got %q, want the variable, and only once", got)
	}
}

func TestAdvice(t *testing.T) {
	hasSettings.Store(true)
	clearEnvironment(t)
	const proxy = "http://proxy.test"
	for _, c := range []struct{ proxy, cause, want string }{
		{"", "tls: failed to verify certificate: x509: certificate signed by unknown authority", "{ ca = "},
		{"", "dial tcp: lookup a.test on 10.0.0.1:53: no such host", "{ proxy = "},
		{"", "dial tcp 192.0.2.1:443: i/o timeout", "{ proxy = "},
		{"", "dial tcp 10.0.0.1:443: connect: network is unreachable", "{ proxy = "},
		{"", "dial tcp 10.0.0.1:443: connect: connection refused", ""},
		{"", "dial tcp [::1]:443: connect: connection refused", ""},
		{proxy, "Proxy Authentication Required", "no_proxy"},
		{proxy, "proxyconnect tcp: dial tcp 10.0.0.1:3128: i/o timeout", "no_proxy"},
		{proxy, "no answer within 30s", "no_proxy"},
		{"", "no answer within 30s", ""},
		{proxy, "EOF", ""},
	} {
		t.Setenv("HTTPS_PROXY", c.proxy)
		message := `Get "https://a.test/": ` + c.cause
		got := Advice(message)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || Advice(message+got) != "" {
			t.Errorf("%s: the advice is %q, want %q once", c.cause, got, c.want)
		}
	}
}
