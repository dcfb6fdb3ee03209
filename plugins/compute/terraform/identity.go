package terraform

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// locations are the settings of backends that say where the states are. Others, such as credentials, may differ between
// nodes, and change.
var locations = []string{
	"address", "bucket", "config_context", "conn_str", "container_name", "datacenter", "endpoint", "host", "hostname",
	"key", "namespace", "organization", "path", "prefix", "region", "schema_name", "secret_suffix",
	"storage_account_name", "table_name", "workspace_dir", "workspace_key_prefix",
}

// logins matches the credentials in a URL, and in a connection string of PostgreSQL.
var logins = regexp.MustCompile(`//[^/]*@|\b(user|password)=('[^']*'|[^\s&]*)`)

// identifyBackend names the place of the states. The settings are sensitive, so it has only their digest.
func identifyBackend(backend map[string]string) string {
	sum := sha256.New()
	for _, name := range locations {
		if value := backend[name]; value != "" {
			fmt.Fprintf(sum, "%s=%q\n", name, logins.ReplaceAllString(value, ""))
		}
	}
	return fmt.Sprintf("the states in %s backend %.6x", backend["type"], sum.Sum(nil))
}

// identifyLocal names the states in a state directory. A new machine with the name of a lost one does not have them.
func identifyLocal(stateDir, node string) (string, error) {
	path := filepath.Join(stateDir, "identity")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		text = fmt.Appendf(nil, "the states on the disk of %s (%s)", node, strings.ToLower(rand.Text()[:8]))
		err = durable.WriteFile(path, text, 0o600)
	}
	return string(text), err
}

// identity returns the values of sdk.Identity and sdk.FormerIdentity. t.mu must be held.
func (t *target) identity() (current, former string) {
	if len(t.config.Backend) == 0 {
		return t.local, ""
	}
	for _, i := range t.instances {
		if i.hasLocalState() { // from before the backend: no other node can destroy it
			return t.local, identifyBackend(t.config.Backend)
		}
	}
	return identifyBackend(t.config.Backend), t.local
}

func (i *instance) hasLocalState() bool {
	if _, err := os.Stat(filepath.Join(i.dir, workDir, recordResource+".tf.json")); err == nil {
		return false
	}
	_, err := os.Stat(i.dir) // it may just have been destroyed
	return err == nil
}
