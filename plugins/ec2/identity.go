package ec2

import (
	"context"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// A private network may reach EC2 and not STS, and compatible clouds may lack it. So health waits only briefly for it.
const (
	identityTimeout = 3 * time.Second
	identityRetry   = time.Minute
)

// caller remembers the account of an access key.
type caller struct {
	mu           sync.Mutex
	key, account string
	asked        time.Time
}

// identity returns the value of sdk.Identity; empty: the account is unknown. The call needs no right of IAM.
func (t *target) identity(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	c := &t.caller
	c.mu.Lock()
	defer c.mu.Unlock()

	if keys, err := t.credentials.Retrieve(ctx); err == nil && keys.AccessKeyID != c.key {
		c.key, c.account, c.asked = keys.AccessKeyID, "", time.Time{}
	}
	if c.account == "" && time.Since(c.asked) >= identityRetry {
		answer, err := t.sts.GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
		if err == nil {
			c.account = aws.ToString(answer.Account)
		}
		c.asked = time.Now()
		t.warn("account", err)
	}
	if c.account == "" {
		return ""
	}

	identity := "account " + c.account + " in " + t.config.Region
	if u, err := url.Parse(t.config.Endpoint); err == nil && u.Host != "" && !strings.Contains(u.Host, ".amazonaws.") {
		identity += " at " + u.Host // accounts are unique only within one cloud
	}
	return identity
}
