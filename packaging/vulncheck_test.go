package packaging

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// writeDatabase makes up an advisory against the versions of a library before $1.
const writeDatabase = `database() {
	mkdir -p db/index db/ID
	when='"modified": "2027-01-01T00:00:00Z"'
	echo "{$when}" >db/index/db.json
	echo '[{"path": "go.yaml.in/yaml/v3", "vulns": [{"id": "GO-2099-0001", '"$when"'}]}]' >db/index/modules.json
	echo '{"id": "GO-2099-0001", '"$when"', "summary": "Made up", "database_specific": {}, "affected": [{
		"package": {"ecosystem": "Go", "name": "go.yaml.in/yaml/v3"},
		"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "'"$1"'"}]}]}]}' >db/ID/GO-2099-0001.json
	}
	check() { "$REPOSITORY/packaging/vulncheck" db program; }
	`

func TestAdvisoryAgainstADependencyIsNoticed(t *testing.T) {
	soak.Only(t)
	dir := t.TempDir()
	shell(t, dir, `CGO_ENABLED=0 go -C "$REPOSITORY/packaging/narrow" build -trimpath -ldflags '-s -w' \
		-o "$PWD/program"`)

	for _, step := range []struct{ script, want string }{
		{"mkdir db; fails check 2>&1", "has no index/modules.json"},
		{"database 3.0.0; check", "No vulnerabilities found"},
		{"database 3.99.0; fails check 2>&1", "GO-2099-0001"},
	} {
		if out := shell(t, dir, writeDatabase+step.script); !strings.Contains(out, step.want) {
			t.Errorf("%s prints:\n%s", step.script, out)
		}
	}
}
