// Package cloud stores files in S3 and in Azure's blob storage. It is the only package of instard that imports the SDKs
// of clouds. They take long to compile, so the build tag nocloud leaves it out.
package cloud

import (
	"cmp"
	"context"
	"io"
	"net/url"
	"time"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/instarhq/instar/core"
)

const (
	maxParts = 10_000  // for an upload to S3; Azure allows more
	minPart  = 8 << 20 // bytes
	buffers  = 5       // number of parts in memory during an upload
)

// partsOf returns the size of the parts of an upload, and how many are sent at the same time.
func partsOf(size int64) (part, concurrent int) {
	part = int(max(minPart, size/maxParts+1))
	return part, max(1, buffers*minPart/part)
}

// Bucket is a bucket of S3, or a container of Azure.
type Bucket struct {
	url    string // without secrets, for messages
	bucket *blob.Bucket
}

// Open opens an address with the scheme s3 or azblob. It sends no request yet. A request is repeated if the server
// neither receives nor sends data for the time of patience.
func Open(ctx context.Context, address *url.URL, patience time.Duration) (*Bucket, error) {
	open := openS3
	if address.Scheme == "azblob" {
		open = openAzure
	}
	bucket, err := open(ctx, address, patience)
	if err != nil {
		return nil, err
	}
	return &Bucket{url: address.Redacted(), bucket: bucket}, nil
}

// Close frees the resources of the bucket.
func (b *Bucket) Close() error { return b.bucket.Close() }

// List returns the sizes of the files whose names start with prefix.
func (b *Bucket) List(ctx context.Context, prefix string) (map[string]int64, error) {
	sizes := map[string]int64{}
	it := b.bucket.List(&blob.ListOptions{Prefix: prefix})
	for first := ""; ; {
		object, err := it.Next(ctx)
		if err == io.EOF { //nolint:errorlint // a broken connection can also be an EOF, wrapped in another error
			return sizes, nil
		}
		if err != nil {
			return nil, b.failed("list", "", err)
		}
		if object.Key == first { // a server without support for pages would repeat the first one forever
			return nil, core.Errorf(core.CodeUnavailable,
				"list in %s: the server returns the first page again instead of the next one", b.url).
				WithHint("keep snapshots in a bucket, or below a prefix, with fewer files")
		}
		first = cmp.Or(first, object.Key)
		sizes[object.Key] = object.Size
	}
}

// Put writes a file of the given size. It appears atomically.
func (b *Bucket) Put(ctx context.Context, name string, size int64, content io.Reader) error {
	part, concurrent := partsOf(size)
	// Upload instead of a blob.Writer, because azureblob's Writer panics when the server refuses the content.
	err := b.bucket.Upload(ctx, name, content, &blob.WriterOptions{
		ContentType: "application/octet-stream", BufferSize: part, MaxConcurrency: concurrent,
	})
	if err != nil {
		return b.failed("write", name, err)
	}
	return nil
}

// Get opens a file; CodeNotFound if it does not exist. Close it.
func (b *Bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := b.bucket.NewReader(ctx, name, nil)
	if err != nil {
		return nil, b.failed("read", name, err)
	}
	return &download{r, b, name}, nil
}

// download adds the names of file and bucket to read errors.
type download struct {
	io.ReadCloser
	bucket *Bucket
	name   string
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // only an unwrapped io.EOF is the end of the file
		err = d.bucket.failed("read", d.name, err)
	}
	return n, err
}

// Delete deletes a file. It succeeds if the file does not exist.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	if err := b.bucket.Delete(ctx, name); err != nil && gcerrors.Code(err) != gcerrors.NotFound {
		return b.failed("delete", name, err)
	}
	return nil
}
