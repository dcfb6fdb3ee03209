package sandboxed

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/sandbox"
)

const passwordFile = runDir + "/password"

// prepareMachine writes the files and sets the variables that differ from those of the real machine.
func (r *run) prepareMachine() error {
	outside, err := sandbox.Outside()
	if err != nil {
		return err
	}
	certificate, err := newCertificate()
	if err != nil {
		return err
	}

	temp := filepath.Join(r.Dir, "tmp") // restic writes there
	for _, dir := range []string{runDir, temp} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	for _, file := range []struct {
		path, content string
		mode          os.FileMode
	}{
		{runDir + "/restic", resticScript(outside, r.Restic), 0o700},
		{passwordFile, r.Repository.Password, 0o600},
		{drill.CertificateFile, certificate, 0o600},
		{"/etc/fstab", "", 0o644},
		{"/etc/resolv.conf", "nameserver 192.0.2.1\n", 0o644}, // it has no route, so a lookup fails at once
	} {
		if err := replaceFile(file.path, file.content, file.mode); err != nil {
			return err
		}
	}

	for name, value := range map[string]string{
		"PATH": runDir + ":" + os.Getenv("PATH"), "HOME": runDir, "XDG_RUNTIME_DIR": runDir, "TMPDIR": temp,
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

var shellVariable = regexp.MustCompile(`^[A-Za-z_]\w*=`)

// resticScript returns the only way out of the sandbox. It runs the machine's restic, for commands that only read.
func resticScript(outside []string, call restic.Invocation) string {
	quote := func(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

	var script strings.Builder
	script.WriteString(`#!/bin/sh
case " $* " in
" version " | " options " | *" --no-lock "*) ;;
*) echo "Fatal: a drill does not change the repository" >&2; exit 1 ;;
esac
unset HOME XDG_RUNTIME_DIR
`)
	for _, variable := range call.Env {
		if shellVariable.MatchString(variable) {
			fmt.Fprintf(&script, "command export %s 2>/dev/null\n", quote(variable)) // some are read-only
		}
	}

	script.WriteString("exec")
	for _, word := range slices.Concat(outside, call.Args) {
		script.WriteString(" " + quote(word))
	}
	return script.String() + ` "$@"` + "\n"
}

// newCertificate returns a self-signed certificate with its key.
func newCertificate() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	template := &x509.Certificate{DNSNames: []string{nodeName}, NotBefore: time.Now()}
	template.NotAfter = template.NotBefore.AddDate(1, 0, 0)
	public, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return "", err
	}

	private, err := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})), err
}

// addAddresses gives the loopback interface the addresses on which routes listen.
func addAddresses(ctx context.Context, specs []core.Spec) error {
	addresses := map[netip.Addr]bool{}
	for _, s := range specs {
		for _, route := range s.Routes {
			address, isAdded := drill.AddedAddress(&route)
			if isAdded {
				addresses[address] = true
			}
		}
	}

	for address := range addresses {
		if err := addAddress(ctx, address.String()); err != nil {
			return err
		}
	}
	return nil
}

func addAddress(ctx context.Context, address string) error {
	out, err := exec.CommandContext(ctx, "ip", "address", "replace", address, "dev", "lo").CombinedOutput()
	if err != nil {
		return fmt.Errorf("add the address %s with ip of iproute2: %w: %s", address, err, bytes.TrimSpace(out))
	}
	return nil
}
