package ec2

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
)

// credentials follows changes of the files in ~/.aws. The AWS SDK reads them once, but keys are rotated, and other
// programs write temporary ones there.
type credentials struct {
	config targetConfig

	mu       sync.Mutex
	contents [][]byte // of the files, when provider was made
	provider aws.CredentialsProvider
}

func (c *credentials) paths() []string {
	return []string{
		cmp.Or(c.config.Env["AWS_SHARED_CREDENTIALS_FILE"], awsconfig.DefaultSharedCredentialsFilename()),
		cmp.Or(c.config.Env["AWS_CONFIG_FILE"], awsconfig.DefaultSharedConfigFilename()),
	}
}

// readFiles returns the contents of the files. One that is being replaced is missing or empty for a moment, and keeps
// its content, because the AWS SDK would use the role of the node instead.
func (c *credentials) readFiles() [][]byte {
	var contents [][]byte
	for n, path := range c.paths() {
		content, _ := os.ReadFile(path) // both files are optional
		if len(content) == 0 && c.contents != nil && len(c.contents[n]) > 0 {
			return c.contents
		}
		contents = append(contents, content)
	}
	return contents
}

// Retrieve implements aws.CredentialsProvider.
func (c *credentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	c.mu.Lock()
	if contents := c.readFiles(); !slices.EqualFunc(contents, c.contents, bytes.Equal) {
		account, err := loadAccount(ctx, c.config)
		if err != nil {
			c.mu.Unlock()
			return aws.Credentials{}, err
		}
		c.contents, c.provider = contents, account.Credentials
	}
	provider := c.provider
	c.mu.Unlock()
	return provider.Retrieve(ctx)
}

// renewIfEnding makes the next call get new credentials if the current ones expire within a duration.
func (c *credentials) renewIfEnding(ctx context.Context, within time.Duration) error {
	current, err := c.Retrieve(ctx)
	if err != nil || !current.CanExpire || time.Until(current.Expires) >= within {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if cache, ok := c.provider.(*aws.CredentialsCache); ok {
		cache.Invalidate()
	}
	return nil
}

// explainEncoding adds to an error if a file was saved in a way that the AWS SDK ignores without a message.
func (c *credentials) explainEncoding(err error) error {
	for _, path := range c.paths() {
		content, _ := os.ReadFile(path) // both files are optional
		for _, mark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
			if bytes.HasPrefix(content, []byte(mark)) {
				return fmt.Errorf("%s begins with a byte order mark; save it as UTF-8 without one: %w", path, err)
			}
		}
	}
	return err
}
