package image

import (
	"context"
	_ "crypto/sha256" // for go-digest
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
	"github.com/instarhq/instar/sdk/kit/silence"
)

var webTransport = &http.Transport{
	Proxy:               http.ProxyFromEnvironment,
	TLSHandshakeTimeout: silence.Limit,
	IdleConnTimeout:     silence.Limit,
	DisableCompression:  true, // the checksum is that of the file as it is published
}

func isURL(source string) bool {
	lower := strings.ToLower(source)
	return strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://")
}

// referenceOf returns the image in a registry that a source names, or "".
func referenceOf(source string) string {
	scheme, rest, hasScheme := strings.Cut(source, "://")
	switch {
	case strings.EqualFold(scheme, "oci"), strings.EqualFold(scheme, "docker"):
		return rest
	case hasScheme, filepath.IsAbs(source), strings.HasPrefix(source, "."), !strings.Contains(source, "/"):
		return ""
	}
	return source
}

// read adds the content of a source to a draft, and returns the checksum of the source.
func (s Store) read(ctx context.Context, d *draft, source string, rule sdk.SourceRule) (checksum string, err error) {
	switch {
	case filepath.IsAbs(source):
		return readPath(ctx, d, source, rule)
	case isURL(source):
		return readURL(ctx, source, func(r io.Reader) (string, error) { return readStream(ctx, d, r) })
	case referenceOf(source) != "":
		return s.readRegistry(ctx, d, referenceOf(source))
	case strings.Contains(source, ":") && !strings.Contains(source, "/"):
		// The client may have this image, or another node if it was derived.
		return "", sdk.NotFound("this node has no image %s, and that name has no registry", source)
	}
	return "", invalid(
		"the source must be a path (./web.qcow2), an http or https URL, or an image in a registry (registry.example/web:1.2)")
}

func readPath(ctx context.Context, d *draft, path string, rule sdk.SourceRule) (string, error) {
	files, err := nodefile.NewReader(nodefile.Rule{Private: rule.Private, Public: rule.Public})
	if err != nil {
		return "", err
	}
	file, err := open(files, path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // read only
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	if !info.IsDir() {
		return readStream(ctx, d, file)
	}
	entries, err := file.ReadDir(0)
	if err != nil {
		return "", err
	}
	for _, entry := range entries {
		part := partOf(entry.Name())
		if part == "" || entry.IsDir() {
			continue
		}
		content, err := open(files, path+"/"+entry.Name())
		if err != nil {
			return "", err
		}
		if err := errors.Join(d.addPart(ctx, part, content), content.Close()); err != nil {
			return "", err
		}
	}
	return d.digest(), nil
}

func open(files *nodefile.Reader, path string) (*os.File, error) {
	file, _, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, sdk.NotFound("%s does not exist on this node", path)
	}
	if err != nil {
		return nil, invalid("%w", err)
	}
	return file, nil
}

func readStream(ctx context.Context, d *draft, r io.Reader) (checksum string, err error) {
	sum := digest.SHA256.Digester()
	if err := d.addStream(ctx, io.TeeReader(r, sum.Hash())); err != nil {
		return "", err
	}
	_, err = io.Copy(sum.Hash(), io.LimitReader(r, d.limit)) // the padding after an archive
	return sum.Digest().String(), err
}

func readURL(ctx context.Context, source string, read func(io.Reader) (string, error)) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, http.NoBody)
	if err != nil || req.URL.Host == "" {
		return "", invalid("the source is not a valid URL")
	}
	name := req.URL.Host + req.URL.Path // user and query may be credentials
	resp, err := (&http.Client{Transport: silence.Transport{Next: webTransport}}).Do(req)
	if err != nil {
		return "", sdk.Unavailable(0, "download %s: %w", name, errors.Unwrap(err))
	}
	defer func() { _ = resp.Body.Close() }() // read only
	if resp.StatusCode != http.StatusOK {
		return "", statusError(name, resp.StatusCode)
	}
	return read(download{resp.Body})
}

func statusError(name string, status int) error {
	switch {
	case status == http.StatusNotFound, status == http.StatusGone:
		return sdk.NotFound("%s does not exist", name)
	case status == http.StatusTooManyRequests, status >= http.StatusInternalServerError:
		return sdk.Unavailable(0, "%s: the server answers %d %s", name, status, http.StatusText(status))
	}
	return invalid("%s: the server answers %d %s", name, status, http.StatusText(status))
}

// download is the body of a response. It fails as Unavailable if the connection breaks or stalls.
type download struct{ body io.Reader }

func (d download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = sdk.Unavailable(0, "the download was interrupted: %w", err)
	}
	return n, err
}
