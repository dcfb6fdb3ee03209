package ec2

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/keyed"
	"github.com/instarhq/instar/sdk/kit/shell"
	"github.com/instarhq/instar/sdk/serve"
)

const (
	requestTimeout = 20 * time.Second
	maxAttempts    = 4
	// roleSession is the longest session that every role allows. The default of the AWS SDK is shorter than urlLifetime.
	roleSession = time.Hour
)

// target is one region of an AWS account, with one configuration.
type target struct {
	*shell.Session[*target]
	name, cluster string
	config        targetConfig

	credentials *credentials
	ec2         *ec2.Client
	s3          *s3.Client
	cloudwatch  *cloudwatch.Client
	sts         *sts.Client
	caller      caller
	inventory   *inventory
	services    keyed.Mutex // serialises the launches of a service, so that each one counts those before it

	mu       sync.Mutex
	images   map[string]*image // by digest
	warnings map[string]string // by the feature that does not work
}

func newTarget(
	ctx context.Context, s *shell.Session[*target], req sdk.ConfigureRequest, config targetConfig,
) (*target, error) {
	keys := &credentials{config: config}
	keys.contents = keys.readFiles()
	account, err := loadAccount(ctx, config)
	if err != nil {
		return nil, sdk.InvalidConfig("env", "the AWS configuration is not valid: %w", keys.explainEncoding(err))
	}
	keys.provider, account.Credentials = account.Credentials, keys
	t := &target{
		Session: s, name: req.Target, cluster: req.Cluster, config: config, credentials: keys,
		ec2: ec2.NewFromConfig(account), cloudwatch: cloudwatch.NewFromConfig(account), sts: sts.NewFromConfig(account),
		s3:     s3.NewFromConfig(account, func(o *s3.Options) { o.UsePathStyle = config.Endpoint != "" }),
		images: map[string]*image{}, warnings: map[string]string{},
	}
	t.inventory = newInventory(t.ec2, t.cluster, t.name)
	return t, nil
}

// exported has the variables of the attribute env that are set in this process. The AWS SDK reads them only from there.
var exported struct {
	sync.Mutex
	env map[string]string
}

func loadAccount(ctx context.Context, config targetConfig) (_ aws.Config, err error) {
	exported.Lock()
	defer exported.Unlock()
	for name := range exported.env {
		if _, kept := config.Env[name]; !kept {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}
	for name, value := range config.Env {
		err = errors.Join(err, os.Setenv(name, value))
	}
	exported.env = config.Env
	if err != nil {
		return aws.Config{}, err
	}
	return awsconfig.LoadDefaultConfig(ctx,
		awsconfig.WithRegion(config.Region), awsconfig.WithBaseEndpoint(config.Endpoint),
		awsconfig.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(requestTimeout)),
		// A presigned URL expires with the credentials that have signed it, and a machine needs time to boot.
		awsconfig.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 5 * time.Minute }),
		awsconfig.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.Duration = cmp.Or(o.Duration, roleSession)
		}),
		awsconfig.WithRetryer(func() aws.Retryer {
			return awsretry.NewStandard(func(o *awsretry.StandardOptions) {
				o.MaxAttempts, o.MaxBackoff = maxAttempts, config.PollEvery.Duration
				o.RateLimiter = ratelimit.None // the default one stops all retries after a period of throttling
			})
		}))
}

// pause is the time between two reads while a call waits for a machine.
func (t *target) pause() time.Duration { return t.config.PollEvery.Duration / 4 }

// warn records why a feature does not work, or that it works again. It logs each cause once.
func (t *target) warn(feature string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case err == nil:
		delete(t.warnings, feature)
	case t.warnings[feature] != err.Error():
		t.warnings[feature] = err.Error()
		serve.Logger("ec2").Warn("a feature does not work", "feature", feature, "error", err)
	}
}

// health makes one small request, because every node with this target probes it.
func (t *target) health(ctx context.Context) sdk.Health {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	h := sdk.Health{
		Healthy: true, Attributes: map[string]string{"region": t.config.Region, sdk.NodeAddress: sdk.NoNodeAddress},
	}
	_, err := t.ec2.DescribeInstances(ctx, &ec2.DescribeInstancesInput{
		Filters: t.inventory.filters, MaxResults: aws.Int32(5),
	})
	if err != nil && !isThrottled(err) {
		h.Healthy, h.Reason = false, t.credentials.explainEncoding(explain(err)).Error()
	}
	if h.Healthy {
		h.Attributes[sdk.Identity] = t.identity(ctx)
	}
	if t.config.Bucket == "" {
		h.Attributes[sdk.UnsupportedSecrets] = "machines get secrets through S3; " + bucketHint
	}
	if t.config.UsageEvery.Duration == 0 {
		h.Attributes[sdk.UnsupportedUsage] = `the target has usage_every = "0s"`
	}
	t.warn("spot notices", t.inventory.noticeError())
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(h.Attributes, t.warnings)
	return h
}
