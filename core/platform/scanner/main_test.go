package scanner_test

import (
	"os"
	"testing"

	"github.com/instarhq/instar/core/platform/scanner/scannertest"
)

func TestMain(m *testing.M) {
	scannertest.Run()
	os.Exit(m.Run())
}
