package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core/platform/compose"
)

func TestProxiesComeFromDockersConfiguration(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	const config = `{"proxies": {"default": {"httpProxy": "http://p:3128", "httpsProxy": "http://u:hidden@p:3128"}}}`
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte("\ufeff"+config), 0o600); err != nil {
		t.Fatal(err)
	}
	want := compose.Proxies{HTTPProxy: "http://p:3128", HTTPSProxy: "http://u:hidden@p:3128"}
	if got := readProxies(); got != want {
		t.Errorf("%+v", got)
	}
}
