package drivers

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// buildAcme builds the driver process of a source tree under the name acme, in a module that knows only the sdk. edit
// is a script that changes its files first.
func buildAcme(t *testing.T, tree, edit string) string {
	t.Helper()
	dir := t.TempDir()
	harness.ScriptIn(t, dir, fmt.Sprintf(`tree=%q
		cp -r "$tree/plugins/compute/process" "$tree/cmd/instar-compute-process/main.go" "$tree/go.mod" "$tree/go.sum" .
		find . -name '*.go' -exec sed -i -e 's|github.com/instarhq/instar/plugins/compute|example.com/acme|' \
		  -e 's|Name: "process"|Name: "acme"|' {} +
		%s
		go mod edit -module example.com/acme -replace "github.com/instarhq/instar/sdk=$tree/sdk"
		%s`, tree, edit, buildDriver))
	return filepath.Join(dir, "driver")
}

const buildDriver = `GOWORK=off CGO_ENABLED=0 go build -mod=mod -trimpath -ldflags '-s -w' -o driver .`

// addVariants returns the script that gives the package in a folder the variants of testdata/vendor-drivers.
func addVariants(kind, name, folder string) string {
	return fmt.Sprintf(
		"sed s/PACKAGE/%[3]s/ %[1]q/variant.go.txt >%[4]s/variant.go; cp %[1]q/%[2]s.go.txt %[4]s/faults.go",
		filepath.Join(harness.Built.Repository, "e2e/testdata/vendor-drivers"), kind, name, folder)
}

// buildReleasedAcme is buildAcme with the sdk of the last release, and with variants.
func buildReleasedAcme(t *testing.T) string {
	t.Helper()
	tree := t.TempDir()
	harness.ScriptIn(t, harness.Built.Repository, fmt.Sprintf(`git archive "$(cat e2e/testdata/released/last)" \
		sdk plugins/compute/process cmd/instar-compute-process go.mod go.sum | tar -xC %q`, tree))
	return buildAcme(t, tree, addVariants("compute", "process", "process"))
}

// buildGate builds the generated traffic driver under the name gate, with variants.
func buildGate(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	harness.ScriptIn(t, dir, fmt.Sprintf(`%q/instar driver new gate -kind traffic -sdk %q/sdk
		cd instar-traffic-gate
		sed -i 's/driver) Probe(/driver) generatedProbe(/; s/driver) Describe(/driver) generatedDescribe(/' *.go
		%s
		%s`,
		harness.Built.Bin, harness.Built.Repository, addVariants("traffic", "main", "."), buildDriver))
	return filepath.Join(dir, "instar-traffic-gate", "driver")
}

// variantOf returns another version of a binary.
func variantOf(t *testing.T, binary, variant string) string {
	t.Helper()
	data, err := os.ReadFile(binary)
	harness.FailOn(t, err)
	path := filepath.Join(t.TempDir(), "driver")
	harness.FailOn(t, os.WriteFile(path, append(data, "\nvariant: "+variant...), 0o755))
	return path
}
