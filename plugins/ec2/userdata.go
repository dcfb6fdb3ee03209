package ec2

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

var bucketHint = "to set bucket in the target, " + setting.InTarget("bucket", "BUCKET")

const (
	maxUserData = 16 << 10         // EC2's limit, before base64
	urlLifetime = 20 * time.Minute // a machine must download its script within this time
)

// setUserData passes the boot script to the machine. User data is stored on the machine's disk, and many roles may read
// it. So a script with secrets goes through the bucket, like one that is too large, and the user data has only a URL
// that expires.
func (t *target) setUserData(ctx context.Context, r *request) error {
	inherited := aws.ToString(r.image.defaults.UserData)
	data, err := packUserData(inherited, r.script)
	if err != nil {
		return err
	}
	hasSecrets := len(r.spec.Secrets) > 0 || slices.ContainsFunc(r.spec.Mounts, func(m sdk.Mount) bool { return m.Secret })
	switch {
	case hasSecrets && t.config.Bucket == "":
		return sdk.InvalidConfig("secrets", "machines get secrets through S3; %s", bucketHint)
	case len(data) > maxUserData && t.config.Bucket == "":
		return sdk.InvalidConfig("mounts",
			"environment and configs need %d bytes of user data, and EC2 allows %d; %s",
			len(data), maxUserData, bucketHint)
	case hasSecrets || len(data) > maxUserData:
		url, err := t.storeScript(ctx, r.spec.ID, r.script)
		if err != nil {
			return explain(err)
		}
		r.tags[tagBucket] = t.config.Bucket
		data, err = packUserData(inherited, "download "+quote(url)+"\n")
		if err != nil {
			return err
		}
	}
	r.userData = base64.StdEncoding.EncodeToString(data)
	return nil
}

// packUserData returns a compressed MIME archive for cloud-init, with the user data of the launch template and then the
// script.
func packUserData(inherited, script string) ([]byte, error) {
	script = bootFunctions + "boot() {\n" + script + "}\nwatch boot\n[ \"$status\" = 0 ] || finish\n"
	// cloud-init runs scripts in the order of their names
	parts := []string{mimePart("text/x-shellscript", "zz-instar", []byte(script))}
	if inherited != "" {
		part, err := inheritedPart(inherited)
		if err != nil {
			return nil, sdk.InvalidConfig("artifact.source", "the user data of the launch template is not valid: %w", err)
		}
		parts = slices.Insert(parts, 0, part)
	}
	const boundary = "=instar-user-data="
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := fmt.Fprintf(w,
		"MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=%[1]q\n\n--%[1]s\n%[2]s\n--%[1]s--\n",
		boundary, strings.Join(parts, "\n--"+boundary+"\n"))
	err = errors.Join(err, w.Close())
	return packed.Bytes(), err
}

// mimePart uses base64 only for text that needs it, because base64 compresses badly.
func mimePart(mediaType, name string, data []byte) string {
	header := fmt.Sprintf("Content-Type: %s\nContent-Disposition: attachment; filename=%q\n", mediaType, name)
	if bytes.ContainsFunc(data, func(r rune) bool { return r > '~' || r == '\r' }) {
		return header + "Content-Transfer-Encoding: base64\n\n" + base64.StdEncoding.EncodeToString(data)
	}
	return header + "\n" + string(data)
}

// inheritedPart returns the user data of a launch template as a part of an archive. It may be compressed, or an archive
// itself.
func inheritedPart(encoded string) (string, error) {
	data, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return "", err
	}
	if r, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
		data, err = io.ReadAll(r)
		if err != nil {
			return "", err
		}
	}
	if m, err := mail.ReadMessage(bytes.NewReader(data)); err == nil && m.Header.Get("Content-Type") != "" {
		return string(data), nil
	}
	return mimePart("text/plain", "launch-template", data), nil // cloud-init finds the type in the first line
}

func (t *target) scriptKey(id string) *string {
	return aws.String(path.Join("instar", t.cluster, t.name, id))
}

// storeScript stores the boot script of an instance in the bucket, and returns a presigned URL for it.
func (t *target) storeScript(ctx context.Context, id, script string) (string, error) {
	// The URL expires with the credentials that sign it.
	if err := t.credentials.renewIfEnding(ctx, urlLifetime); err != nil {
		return "", err
	}
	if _, err := t.s3.PutObject(ctx,
		&s3.PutObjectInput{Bucket: &t.config.Bucket, Key: t.scriptKey(id), Body: strings.NewReader(script)}); err != nil {
		return "", err
	}
	signed, err := s3.NewPresignClient(t.s3).PresignGetObject(ctx,
		&s3.GetObjectInput{Bucket: &t.config.Bucket, Key: t.scriptKey(id)},
		s3.WithPresignExpires(urlLifetime))
	if err != nil {
		return "", err
	}
	return signed.URL, nil
}

// deleteScript deletes the boot script of an instance. bucket is empty if it has none.
func (t *target) deleteScript(ctx context.Context, bucket, id string) error {
	if bucket == "" {
		return nil
	}
	_, err := t.s3.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: t.scriptKey(id)})
	if hasCode(err, "NoSuchBucket") {
		return nil
	}
	return explain(err)
}
