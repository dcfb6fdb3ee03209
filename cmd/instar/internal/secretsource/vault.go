package secretsource

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/textfile"
)

// vault reads a field from the key-value engine of HashiCorp Vault or OpenBao, with the same settings as their command
// line clients. It makes the HTTP requests itself: their client library has two dozen dependencies.
func vault(ctx context.Context, s *core.SecretSource) ([]byte, error) {
	client, err := newVaultClient()
	if err != nil {
		return nil, err
	}
	path := strings.Trim(s.Path, "/")
	fields, err := client.readSecret(ctx, path)
	if err != nil {
		return nil, err
	}
	value, there := fields[s.Field]
	if !there {
		return nil, fmt.Errorf("%s in vault has no field %q, only %s",
			path, s.Field, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
	}
	var text string
	if json.Unmarshal(value, &text) == nil {
		return []byte(text), nil
	}
	return value, nil
}

// vaultFields are the fields of a secret, or of another answer.
type vaultFields map[string]json.RawMessage

type vaultClient struct {
	http           *http.Client
	address, token string
}

// vaultError is an answer with another status than 200.
type vaultError struct {
	path    string
	status  int
	Reasons []string `json:"errors"`
}

func (e *vaultError) Error() string {
	switch e.status {
	case http.StatusForbidden:
		return fmt.Sprintf("vault denies access to %s: check the path, and VAULT_TOKEN or the token of `vault login`", e.path)
	case http.StatusNotFound:
		return "vault has no " + e.path
	}
	return fmt.Sprintf("vault answers with status %d: %s",
		e.status, cmp.Or(strings.Join(e.Reasons, "; "), http.StatusText(e.status)))
}

// readSecret returns the fields of a secret, for both versions of the engine.
func (c *vaultClient) readSecret(ctx context.Context, path string) (vaultFields, error) {
	candidates, err := c.findAPIPaths(ctx, path)
	if err != nil {
		return nil, err
	}

	var first error
	for _, candidate := range candidates {
		var fields, inner vaultFields
		err := c.get(ctx, candidate, &fields)
		if err == nil {
			if about := fields["metadata"]; len(about) > 0 && about[0] == '{' && json.Unmarshal(fields["data"], &inner) == nil {
				return inner, nil // version 2
			}
			return fields, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// findAPIPaths returns the paths of the API that may have a secret. Users write the path as for `vault kv get`, without
// the "data" that version 2 of the engine needs after its mount point. Only the server knows where the mount point
// ends.
func (c *vaultClient) findAPIPaths(ctx context.Context, path string) ([]string, error) {
	var mount struct {
		Path    string `json:"path"`
		Options struct {
			Version string `json:"version"`
		} `json:"options"`
	}
	err := c.get(ctx, "sys/internal/ui/mounts/"+path, &mount)
	namespace, rest, found := strings.Cut("/"+path, "/"+mount.Path)
	switch {
	case isSilent(err):
		return nil, err
	case err != nil || mount.Path == "" || !found: // a proxy may not forward that request
		first, rest, _ := strings.Cut(path, "/")
		return []string{path, first + "/data/" + rest}, nil //nolint:nilerr // the usual paths may still work
	case mount.Options.Version != "2":
		return []string{path}, nil
	}
	versioned := strings.TrimPrefix(namespace+"/"+mount.Path, "/") + "data/" + rest
	if strings.HasPrefix(rest, "data/") {
		return []string{path, versioned}, nil
	}
	return []string{versioned}, nil
}

func isSilent(err error) bool { return errors.As(err, new(*silence.Error)) }

// get decodes the data of an answer into out.
func (c *vaultClient) get(ctx context.Context, path string, out any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.address+"/v1/"+path, nil)
	if err != nil {
		return fmt.Errorf("vault: %w", err)
	}
	req.Header.Set("X-Vault-Token", c.token)
	req.Header.Set("X-Vault-Request", "true")
	if namespace := vaultSetting("NAMESPACE"); namespace != "" {
		req.Header.Set("X-Vault-Namespace", namespace)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("vault: %w", err)
	}
	defer func() { _ = resp.Body.Close() }() // it has been read
	decoder := json.NewDecoder(io.LimitReader(resp.Body, 2*core.MaxSecretBytes))
	if resp.StatusCode != http.StatusOK {
		refusal := &vaultError{path: path, status: resp.StatusCode}
		_ = decoder.Decode(refusal) // the answer of a proxy has no reasons
		return refusal
	}
	var answer struct {
		Data json.RawMessage `json:"data"`
	}
	err = decoder.Decode(&answer)
	if isSilent(err) {
		return fmt.Errorf("vault: %w", err)
	}
	if err != nil || json.Unmarshal(answer.Data, out) != nil {
		return errors.New("vault: invalid answer") // without the cause, which may contain the value
	}
	return nil
}

// vaultSetting returns an environment variable of Vault, or that of OpenBao.
func vaultSetting(name string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv("VAULT_"+name), os.Getenv("BAO_"+name)))
}

func newVaultClient() (*vaultClient, error) {
	address := strings.TrimRight(vaultSetting("ADDR"), "/")
	if address == "" {
		return nil, errors.New("the address of Vault is missing: set VAULT_ADDR or BAO_ADDR")
	}
	token, err := vaultToken()
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, err = vaultTLS()
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: silence.Transport{Next: transport, Limit: silence.ShortLimit}}
	return &vaultClient{http: client, address: address, token: token}, nil
}

func vaultToken() (string, error) {
	if token := vaultSetting("TOKEN"); token != "" {
		return token, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", err
	}
	data, err := textfile.Read(filepath.Join(home, ".vault-token"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", errors.New("the token for vault is missing: set VAULT_TOKEN, or run `vault login`")
	}
	return strings.TrimSpace(string(data)), err
}

func vaultTLS() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: vaultSetting("TLS_SERVER_NAME")}
	if path := vaultSetting("CACERT"); path != "" {
		pem, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("VAULT_CACERT: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("VAULT_CACERT: %s has no certificate", path)
		}
	}
	if path := vaultSetting("CLIENT_CERT"); path != "" {
		pair, err := textfile.KeyPair(path, vaultSetting("CLIENT_KEY"))
		if err != nil {
			return nil, fmt.Errorf("VAULT_CLIENT_CERT and VAULT_CLIENT_KEY: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
