// Package bucket stores files in a directory, in S3 or in Azure's blob storage: snapshots, and the audit log for other
// systems. Package cloud has the clouds' SDKs; the build tag nocloud leaves it out.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// Patience is the time for which the server of a bucket may neither receive nor send data. After that, the request is
// repeated as often as the provider's SDK does it. So an operation can take several times as long.
const Patience = time.Minute

// storage is a directory, or a bucket of a cloud. Its errors name the file and the place.
type storage interface {
	// List returns the sizes of the files whose names start with prefix.
	List(ctx context.Context, prefix string) (map[string]int64, error)
	// Put writes a file of the given size. It appears atomically.
	Put(ctx context.Context, name string, size int64, content io.Reader) error
	// PutRetained writes a file that fits into memory. With until, S3 refuses to change or delete it before that time.
	// This requires a bucket with object lock. A bucket with a default retention needs no until.
	PutRetained(ctx context.Context, name, contentType string, content []byte, until time.Time) error
	// Get opens a file; CodeNotFound if it does not exist. Close it.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// Delete deletes a file. It succeeds if the file does not exist.
	Delete(ctx context.Context, name string) error
	// Close frees the resources of the storage.
	Close() error
}

// Bucket stores files.
type Bucket struct {
	storage
	url string // without secrets, for messages
}

// Open opens a directory ("/backup", "file:///backup") or a bucket ("s3://name?region=…&prefix=a/",
// "azblob://name"). It creates a missing directory. Credentials come from the same places as for the provider's own
// tools (environment, files, the machine's role), never from the address. For patience, see Patience. Close the Bucket.
func Open(ctx context.Context, address string, patience time.Duration) (*Bucket, error) {
	target, err := bucketURL(address)
	if err != nil {
		return nil, err
	}
	if err := checkPlace(target); err != nil {
		return nil, err
	}
	b := &Bucket{url: target.Redacted()}
	if target.Scheme == "file" {
		b.url = target.Path
		b.storage, err = openDirectory(target.Path)
	} else {
		b.storage, err = openCloud(ctx, target, patience)
	}
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "%s cannot be opened: %w", b.url, err).
			WithHint("a directory, s3://bucket?region=…, or azblob://container; see docs/data/recovery.md")
	}
	return b, nil
}

// String returns the address of the bucket without secrets.
func (b *Bucket) String() string { return b.url }

// CheckAddress returns an error for an address that Open could not open. It does not open the bucket.
func CheckAddress(address string) error {
	target, err := bucketURL(address)
	if err != nil {
		return err
	}
	return checkPlace(target)
}

// checkPlace returns an error for parts of an address that would be misunderstood.
func checkPlace(target *url.URL) error {
	if target.Scheme == "file" {
		return nil
	}
	if target.Host == "" {
		return core.Errorf(core.CodeInvalid, "%q names no bucket", target.Redacted()).WithHint("%s://NAME", target.Scheme)
	}
	if dir := strings.Trim(target.Path, "/"); dir != "" {
		return core.Errorf(core.CodeInvalid, "%q is a file of a bucket, not a place for snapshots", target.Redacted()).
			WithHint("a part of a bucket is given as %s://%s?prefix=%s/", target.Scheme, target.Host, dir)
	}
	return checkCloudSupport(target)
}

func bucketURL(address string) (*url.URL, error) {
	if filepath.IsAbs(address) {
		address = (&url.URL{Scheme: "file", Path: address}).String()
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme == "" {
		return nil, core.Errorf(core.CodeInvalid, "%q is not a place for snapshots", address).
			WithHint("give an absolute directory, s3://bucket?region=…, or azblob://container")
	}
	if u.User != nil {
		return nil, core.Errorf(core.CodeInvalid,
			"the address of a bucket must not hold a password: addresses are stored and shown").
			WithHint("give instard the credentials in its environment, as the provider's own tools take them")
	}
	switch u.Scheme {
	case "s3", "azblob":
		return u, nil
	case "file":
		if u.Host != "" || !filepath.IsAbs(u.Path) {
			return nil, core.Errorf(core.CodeInvalid, "%q: a directory is written file:///absolute/path", address)
		}
		return &url.URL{Scheme: "file", Path: u.Path}, nil
	}
	return nil, core.Errorf(core.CodeInvalid, "%q: %s is not supported", address, u.Scheme).
		WithHint("file, s3 (any store that speaks S3, Google's too) and azblob are")
}

// locate splits the address of a file into the address of its bucket and the name. An existing local path is also an
// address.
func locate(address string) (bucket, name string, err error) {
	if info, statErr := os.Stat(address); statErr == nil && !info.IsDir() {
		abs, err := filepath.Abs(address)
		if err != nil {
			return "", "", fmt.Errorf("%s: %w", address, err)
		}
		return filepath.Dir(abs), filepath.Base(abs), nil
	}
	u, err := bucketURL(address)
	if err != nil {
		return "", "", err
	}
	if u.Scheme == "file" {
		return filepath.Dir(u.Path), filepath.Base(u.Path), nil
	}
	name = strings.TrimPrefix(u.Path, "/")
	u.Path = ""
	return u.String(), name, nil
}

// OpenFile opens the file at an address. Close it.
func OpenFile(ctx context.Context, address string) (io.ReadCloser, error) {
	place, name, err := locate(address)
	if err != nil {
		return nil, err
	}
	bucket, err := Open(ctx, place, Patience)
	if err != nil {
		return nil, err
	}
	file, err := bucket.Get(ctx, name)
	if err != nil {
		return nil, errors.Join(err, bucket.Close())
	}
	return &bucketFile{file, bucket}, nil
}

type bucketFile struct {
	io.ReadCloser
	bucket *Bucket
}

func (f *bucketFile) Close() error { return errors.Join(f.ReadCloser.Close(), f.bucket.Close()) }
