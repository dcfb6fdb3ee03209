package node

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// KeepLogs writes the logs of nodes and their drivers to a file in build/test-logs if the test has failed, and names
// the file. In the output of the test, they would hide the cause.
func KeepLogs(t testing.TB, nodes ...*Node) {
	t.Helper()
	if !t.Failed() {
		return
	}
	var all bytes.Buffer
	for _, n := range nodes {
		drivers, _ := filepath.Glob(filepath.Join(n.DataDir(), "drivers/targets/*/log")) // the pattern is valid
		for _, path := range append([]string{n.LogPath()}, drivers...) {
			data, err := os.ReadFile(path)
			if err != nil {
				data = []byte(err.Error())
			}
			fmt.Fprintf(&all, "--- %s\n%s\n", path, data)
		}
	}
	SaveLogs(t, all.Bytes())
}

// SaveLogs writes logs to a file in build/test-logs, and names the file.
func SaveLogs(t testing.TB, logs []byte) {
	t.Helper()
	path, err := writeLogs(t.Name(), logs)
	if err != nil {
		t.Logf("the logs cannot be written to a file: %v\n%s", err, logs)
		return
	}
	t.Logf("the logs of the daemons are in %s", path)
}

func writeLogs(test string, logs []byte) (string, error) {
	repository, err := Repository()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(repository, "build", "test-logs")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(dir, strings.ReplaceAll(test, "/", "-")+"-*.log")
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // Write has reported what matters
	_, err = file.Write(logs)
	return file.Name(), err
}
