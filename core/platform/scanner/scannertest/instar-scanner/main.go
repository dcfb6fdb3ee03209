// Command instar-scanner is the scanner of scannertest as a program, for tests whose own binary is slow to start.
package main

import (
	"os"

	"github.com/instarhq/instar/core/platform/scanner/scannertest"
)

func main() { os.Exit(scannertest.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }
