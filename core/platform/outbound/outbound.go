// Package outbound has the proxy and the CA with which a node reaches servers outside its cluster.
//
// Both become variables of instard's environment, because Go's libraries, drivers, restic and Terraform all read those.
// Connections to members and instances use transports without a proxy, and members trust only the cluster's CA.
package outbound

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
)

// Settings is an outbound block. For an empty field, the environment decides.
type Settings struct {
	Proxy   string // a URL, which may have a password
	NoProxy []string
	CA      string // certificates in PEM
}

// Programs disagree on the case of these names, so each has both.
var (
	proxyVariables   = []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"}
	noProxyVariables = []string{"NO_PROXY", "no_proxy"}
)

// alwaysDirect are the addresses that mean another machine to a proxy: the loopback interface, and the services from
// which a machine in a cloud gets its credentials.
var alwaysDirect = []string{
	"localhost", "127.0.0.1", "::1", "169.254.169.254", "fd00:ec2::254", "metadata.google.internal",
}

// Check returns what is wrong with the settings. Its error does not quote the proxy, which may have a password.
func (s Settings) Check() error {
	if s.Proxy != "" && !isProxyURL(s.Proxy) {
		return errors.New(`outbound.proxy is not a URL such as "http://proxy.example.com:3128"; ` +
			"in a password, write special characters as in any URL, for example %23 for #")
	}

	for _, entry := range s.NoProxy {
		if strings.ContainsAny(entry, ", \t\r\n\x00") || strings.Contains(entry, "://") {
			return errors.New(`each entry of outbound.no_proxy is one host, domain or network ` +
				`(example: [".example.com", "10.0.0.0/8"])`)
		}
	}

	if s.CA == "" {
		return nil
	}
	return checkCertificates(s.CA)
}

func isProxyURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return false
	}

	// Whatever follows the host is probably the rest of a password with a slash or a question mark.
	rest := strings.TrimSuffix(u.Path, "/") + u.RawQuery + u.Fragment
	return rest == "" && slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme)
}

// Export puts the settings into the environment of this process. It must run before the first request, because Go reads
// the variables and the certificates only once.
func (s Settings) Export(dataDir string) error {
	hasSettings.Store(true)
	caFile.Store("")
	if s.Proxy != "" {
		if err := setAll(proxyVariables, s.Proxy); err != nil {
			return err
		}
	}

	if Proxy() != "" || len(s.NoProxy) > 0 {
		// The two spellings may list different hosts, and each keeps its own.
		either := firstOf(noProxyVariables)
		for _, name := range noProxyVariables {
			if err := os.Setenv(name, s.direct(cmp.Or(os.Getenv(name), either))); err != nil {
				return fmt.Errorf("setting %s: %w", name, err)
			}
		}
	}

	if s.CA == "" {
		return nil
	}
	if err := exportCA(dataDir, s.CA); err != nil {
		return fmt.Errorf("outbound.ca: %w", err)
	}
	return nil
}

// direct returns the value of NO_PROXY that adds to an inherited one, in a form that Go, curl and Python read alike.
func (s Settings) direct(inherited string) string {
	entries := slices.Concat(alwaysDirect, s.NoProxy)
	if inherited != "" {
		entries = append(entries, strings.Split(inherited, ",")...)
	}

	for i, entry := range entries {
		entry = strings.TrimSpace(entry)
		if entry == "*" { // curl and Python take it for all hosts only if it stands alone
			return entry
		}
		if domain, isPattern := strings.CutPrefix(entry, "*."); isPattern { // only Go knows that spelling
			entries[i] = "." + domain
		}
	}
	return strings.Join(entries, ",")
}

func setAll(names []string, value string) error {
	for _, name := range names {
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("setting %s: %w", name, err)
		}
	}
	return nil
}

func firstOf(names []string) (value string) {
	for _, name := range names {
		value = cmp.Or(value, os.Getenv(name))
	}
	return value
}

// Proxy returns the URL of the proxy of this process, with its password; empty: it has none.
func Proxy() string { return firstOf(proxyVariables) }

// Environment returns the variables for a program that does not inherit the environment, as NAME=VALUE.
func Environment() (env []string) {
	for _, name := range slices.Concat(proxyVariables, noProxyVariables, trustVariables) {
		if value := os.Getenv(name); value != "" {
			env = append(env, name+"="+value)
		}
	}
	return env
}
