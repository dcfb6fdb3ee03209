package cloud

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"gocloud.dev/blob"
	"gocloud.dev/blob/s3blob"
)

// openS3 opens a bucket of S3, or of a compatible server. It sends no request yet.
func openS3(ctx context.Context, address *url.URL, patience time.Duration) (*blob.Bucket, error) {
	query := address.Query()
	prefix := query.Get("prefix")
	query.Del("prefix")
	plain := *address
	plain.RawQuery = query.Encode()

	environment, err := config.NewEnvConfig()
	if err != nil {
		return nil, err
	}
	var opener s3blob.URLOpener
	bucket, err := opener.OpenBucketURL(ctx, &plain) // reads the options in the address and the environment
	if err != nil {
		return nil, err
	}
	var client *s3.Client
	if !bucket.As(&client) {
		return nil, errors.New("the S3 client cannot be created")
	}
	options := client.Options()
	buildable, ok := options.HTTPClient.(*awshttp.BuildableClient) // with the authorities of AWS_CA_BUNDLE, if that is set
	if !ok {
		return nil, errors.New("the HTTP client of S3 is not the SDK's own")
	}
	options.HTTPClient = buildable.WithTransportOptions(func(t *http.Transport) { impatient(t, patience) })
	options.RetryMaxAttempts = environment.RetryMaxAttempts // the opener's own retryer ignores this setting
	writing := &s3blob.Options{
		EncryptionType: encryptionOf(query), KMSEncryptionID: query.Get("kmskeyid"),
		RequestChecksumCalculation: options.RequestChecksumCalculation,
	}
	if query.Get("endpoint") != "" || options.BaseEndpoint != nil {
		chosen := query.Has("request_checksum_calculation") ||
			environment.RequestChecksumCalculation != aws.RequestChecksumCalculationUnset
		compatible(&options, writing, chosen)
	}
	bucket, err = s3blob.OpenBucket(ctx, s3.New(options), plain.Host, writing)
	if err != nil {
		return nil, err
	}
	if prefix != "" {
		bucket = blob.PrefixedBucket(bucket, prefix)
	}
	return bucket, nil
}

// encryptionOf returns how an address asks the server to encrypt. The opener has refused unknown kinds, but does not
// tell what it has read.
func encryptionOf(query url.Values) types.ServerSideEncryption {
	for _, kind := range types.ServerSideEncryptionAes256.Values() {
		if strings.EqualFold(string(kind), query.Get("ssetype")) {
			return kind
		}
	}
	return ""
}

// compatible disables features that only Amazon's own servers reliably support: checksums after the body, which many
// others refuse, and a signature of Accept-Encoding, which Google's front ends and other proxies change. The address or
// the environment can enable the checksums again.
func compatible(options *s3.Options, bucket *s3blob.Options, checksumsChosen bool) {
	if !checksumsChosen {
		options.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		bucket.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	}
	options.DisableLogOutputChecksumValidationSkipped = true
	options.HTTPSignerV4 = signer{options.HTTPSignerV4}
	options.AuthSchemes = nil // they contain the signer, and are created again
}

// signer signs everything except Accept-Encoding.
type signer struct{ s3.HTTPSignerV4 }

func (s signer) SignHTTP(ctx context.Context, credentials aws.Credentials, r *http.Request,
	payloadHash, service, region string,
	at time.Time, options ...func(*v4.SignerOptions),
) error {
	const name = "Accept-Encoding"
	accepted := r.Header.Get(name)
	r.Header.Del(name)
	err := s.HTTPSignerV4.SignHTTP(ctx, credentials, r, payloadHash, service, region, at, options...)
	if accepted != "" {
		r.Header.Set(name, accepted)
	}
	return err
}
