// Package release downloads packages from a web server that serves the folder of `make dist`.
//
// It trusts only a key. The key signs the checksums, and the name of each file there has its version and processor. So
// a server can neither change a package nor offer another one in its place.
package release

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"

	"github.com/ProtonMail/go-crypto/openpgp"

	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/textfile"
)

const (
	checksumsFile = "checksums.txt"
	maxText       = 1 << 20
	maxPackage    = 1 << 30
)

var errMissing = errors.New("not found")

// Release is a version whose checksums have a valid signature.
type Release struct {
	version   string
	folder    *url.URL
	checksums string
}

// Open reads the checksums of a version, and checks their signature with a public OpenPGP key.
func Open(ctx context.Context, address, version string, key []byte) (*Release, error) {
	server, err := url.Parse(address)
	if err != nil || server.Host == "" {
		return nil, errors.New("the address of the releases is not a valid URL (example: https://instar.example.com)")
	}
	keys, err := readKeys(key)
	if err != nil {
		return nil, fmt.Errorf("the key of the releases is not a valid OpenPGP key: %w", err)
	}

	r := &Release{version: version, folder: server.JoinPath("releases", version)}
	var checksums, signature bytes.Buffer
	switch err := r.download(ctx, checksumsFile, &checksums, maxText); {
	case errors.Is(err, errMissing):
		return nil, fmt.Errorf("%s does not have instar %s, the version of this client", server.Redacted(), version)
	case err != nil:
		return nil, err
	}
	switch err := r.download(ctx, checksumsFile+".asc", &signature, maxText); {
	case errors.Is(err, errMissing):
		return nil, fmt.Errorf("%s is not signed", r.folder.Redacted())
	case err != nil:
		return nil, err
	}

	r.checksums = checksums.String()
	if _, err := openpgp.CheckArmoredDetachedSignature(keys, &checksums, &signature, nil); err != nil {
		return nil, fmt.Errorf("the signature of %s is not valid: %w", r.folder.Redacted(), err)
	}
	return r, nil
}

func readKeys(key []byte) (openpgp.EntityList, error) {
	if text, err := textfile.Decode(key); err == nil && bytes.Contains(text, []byte("-----BEGIN PGP")) {
		return openpgp.ReadArmoredKeyRing(bytes.NewReader(text))
	}
	return openpgp.ReadKeyRing(bytes.NewReader(key))
}

// Fetch writes the package for a processor, as Go names it, in the format deb or rpm. After an error, the caller must
// discard what was written.
func (r *Release) Fetch(ctx context.Context, processor, format string, to io.Writer) error {
	name := fmt.Sprintf("instar_%s_linux_%s.%s", r.version, processor, format)
	signed := regexp.MustCompile(`(?m)^([0-9a-f]{64})  ` + regexp.QuoteMeta(name) + `$`).FindStringSubmatch(r.checksums)
	if signed == nil {
		return fmt.Errorf("%s has no package %s", r.folder.Redacted(), name)
	}

	hash := sha256.New()
	if err := r.download(ctx, name, io.MultiWriter(to, hash), maxPackage); err != nil {
		return err
	}
	if fmt.Sprintf("%x", hash.Sum(nil)) != signed[1] {
		return fmt.Errorf("%s is damaged: it does not have the signed checksum", r.folder.JoinPath(name).Redacted())
	}
	return nil
}

// download cuts a file at a limit, so that its check fails.
func (r *Release) download(ctx context.Context, name string, to io.Writer, limit int64) error {
	file := r.folder.JoinPath(name)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, file.String(), http.NoBody)
	if err != nil {
		return err
	}
	response, err := (&http.Client{Transport: silence.Transport{}}).Do(request)
	if err != nil {
		return fmt.Errorf("download the release: %w", err)
	}
	defer func() { _ = response.Body.Close() }() // only read

	switch response.StatusCode {
	case http.StatusOK:
		_, err = io.Copy(to, io.LimitReader(response.Body, limit))
	case http.StatusNotFound:
		err = errMissing
	default:
		err = fmt.Errorf("the server answers %s", response.Status)
	}
	if err != nil {
		return fmt.Errorf("download %s: %w", file.Redacted(), err)
	}
	return nil
}
