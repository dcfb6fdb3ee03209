package cloud

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager/types"
	"gocloud.dev/blob"

	"github.com/instarhq/instar/core"
)

// PutRetained writes a file that fits into memory. With until, S3 refuses to change or delete it before that time. This
// requires a bucket with object lock. A bucket with a default retention needs no until.
func (b *Bucket) PutRetained(ctx context.Context, name, contentType string, content []byte, until time.Time) error {
	sum := sha256.Sum256(content)
	options := &blob.WriterOptions{ContentType: contentType, BufferSize: max(minPart, len(content)+1), MaxConcurrency: 1}
	options.BeforeWrite = func(as func(any) bool) error {
		var upload *transfermanager.UploadObjectInput
		if !as(&upload) {
			if until.IsZero() {
				return nil
			}
			return core.Errorf(core.CodeInvalid, "%s cannot retain single files", b.url).
				WithHint("only S3 does; for Azure, give the container a policy")
		}
		// A bucket with object lock requires a checksum.
		upload.ChecksumAlgorithm, upload.ChecksumSHA256 = types.ChecksumAlgorithmSha256,
			aws.String(base64.StdEncoding.EncodeToString(sum[:]))
		if !until.IsZero() {
			upload.ObjectLockMode, upload.ObjectLockRetainUntilDate = types.ObjectLockModeCompliance, aws.Time(until)
		}
		return nil
	}
	if err := b.bucket.Upload(ctx, name, bytes.NewReader(content), options); err != nil {
		return b.failed("write", name, err)
	}
	return nil
}
