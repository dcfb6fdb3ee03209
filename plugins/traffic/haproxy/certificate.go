package haproxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/textfile"
)

// stamp tells one version of a certificate's files from another.
type stamp [2]struct {
	modified time.Time
	size     int64
}

func stampOf(files *sdk.TLS) (s stamp, err error) {
	for i, name := range []string{files.CertificateFile, files.KeyFile} {
		info, err := os.Stat(name)
		if err != nil {
			return s, err
		}
		s[i].modified, s[i].size = info.ModTime(), info.Size()
	}
	return s, nil
}

// bundle reads a certificate and its key as HAProxy wants them: in one file, without empty lines, which end a command.
func bundle(files *sdk.TLS) ([]byte, error) {
	var all []byte
	for _, name := range []string{files.CertificateFile, files.KeyFile} {
		data, err := textfile.Read(name)
		if err != nil {
			return nil, err
		}
		all = append(append(all, data...), '\n')
		if files.KeyFile == files.CertificateFile {
			break
		}
	}
	if _, err := tls.X509KeyPair(all, all); err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", files.CertificateFile, files.KeyFile, err)
	}
	var lines bytes.Buffer
	for line := range bytes.Lines(all) {
		line = bytes.TrimSpace(line)
		if len(line) > 0 {
			lines.Write(append(line, '\n'))
		}
	}
	return lines.Bytes(), nil
}

// placeCertificate writes the certificate of a new route into HAProxy's directory, where it finds it also when no
// driver runs. One that is there already is brought up to date by renewCertificates.
func (t *target) placeCertificate(files *sdk.TLS) error {
	if files == nil {
		return nil
	}
	path := t.certificateFile(files)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	data, err := bundle(files)
	if err != nil {
		return sdk.InvalidConfig("tls", "%w", err)
	}
	err = durable.WriteFile(path, data, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(t.settings.Directory, 0o755); err == nil {
			err = durable.WriteFile(path, data, 0o600)
		}
	}
	if err != nil {
		return sdk.Unavailable(time.Second, "the certificate for HAProxy cannot be written: %w", err)
	}
	return nil
}

func (t *target) certificateFile(files *sdk.TLS) string {
	return filepath.Join(t.settings.Directory, layout.CertificateFile(files))
}

// loadedCertificate is what the driver knows of a certificate that HAProxy has.
type loadedCertificate struct {
	stamp stamp
	// worker has got it by a command; 0: none. The admin's reload may have read the former file at that moment, so the
	// next worker gets it again.
	worker int
}

// renewCertificates gives HAProxy the certificates whose files have changed, without a reload, and removes those that
// no route uses.
func (d *Driver) renewCertificates(ctx context.Context, p plane, state layout.State) error {
	t, used := p.target, map[string]bool{}
	for _, r := range state.Routes {
		files := r.Spec.TLS
		if files == nil || used[layout.CertificateFile(files)] {
			continue
		}
		used[layout.CertificateFile(files)] = true
		now, err := stampOf(files)
		known := t.certificates[*files]
		isDoubtful := known.worker != 0 && known.worker != p.pid
		if err != nil || now == known.stamp && !isDoubtful {
			continue // a file that is gone leaves HAProxy the certificate that it has
		}
		isNew, err := p.renewCertificate(ctx, files, isDoubtful)
		if err != nil {
			d.logger.Warn("HAProxy keeps the certificate before", "file", files.CertificateFile, "error", err)
			continue
		}

		known.stamp = now
		if isNew {
			known.worker = p.pid
		} else if isDoubtful {
			known.worker = 0
		}
		if t.certificates == nil {
			t.certificates = map[sdk.TLS]loadedCertificate{}
		}
		t.certificates[*files] = known
	}
	return t.removeUnused(layout.CertificateFiles, func(name string) bool { return used[name] })
}

// renewCertificate replaces a certificate in HAProxy's memory, and then on disk: what comes between is done again. It
// reports whether it was new on disk. If not, HAProxy gets it only if isDoubtful.
func (p plane) renewCertificate(ctx context.Context, files *sdk.TLS, isDoubtful bool) (isNew bool, err error) {
	data, err := bundle(files)
	if err != nil {
		return false, err
	}
	path := p.target.certificateFile(files)
	has, err := os.ReadFile(path)
	isNew = err != nil || !bytes.Equal(has, data)
	if !isNew && !isDoubtful {
		return false, nil
	}

	if err := p.setCertificate(ctx, path, data); err != nil || !isNew {
		return false, err
	}
	return true, durable.WriteFile(path, data, 0o600)
}

// setCertificate replaces a certificate in the memory of a worker.
func (p plane) setCertificate(ctx context.Context, path string, data []byte) error {
	if answer, err := p.master.Send(ctx, p.pid, "set ssl cert "+path, string(data)); err != nil ||
		!strings.Contains(answer, "Transaction") {
		return errors.Join(err, fmt.Errorf("HAProxy does not take it: %s", strings.TrimSpace(answer)))
	}
	answers, err := p.ask(ctx, "commit ssl cert "+path)
	if err != nil {
		return err
	}
	if !strings.Contains(answers[0], "Success") {
		return fmt.Errorf("HAProxy does not commit it: %s", strings.TrimSpace(answers[0]))
	}
	return nil
}
