package ec2_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/ec2/ec2test"
	"github.com/instarhq/instar/sdk"
)

func TestCredentialsFileChanges(t *testing.T) {
	a := newAccount(t, nil)
	var signature atomic.Pointer[string]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signature.Store(new(r.Header.Get("Authorization")))
		a.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "credentials")
	a.request.Config = attributes{"region": "eu-central-1", "endpoint": server.URL, "env": map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": file,
	}}.with(nil)
	a.restart()
	for _, step := range []struct{ content, want string }{
		{"", "check the target's region and credentials"},
		{"\ufeff[default]\naws_access_key_id = ONE\naws_secret_access_key = s\n", "save it as UTF-8 without one"},
		{"[default]\r\naws_access_key_id=ONE\r\naws_secret_access_key=s", "Credential=ONE/"},
		{"", "Credential=ONE/"},
		{"[default]\naws_access_key_id = TWO\naws_secret_access_key = s\n", "Credential=TWO/"},
	} {
		must(t, os.WriteFile(file, []byte(step.content), 0o600))
		var got string
		_ = a.driver.Probe(t.Context(), func(h sdk.Health) error { // it ends with the error of this function
			got = h.Reason
			if h.Healthy {
				got = *signature.Load()
			}
			return io.EOF
		})
		if !strings.Contains(got, step.want) {
			t.Errorf("with %q: got %q, want %q", step.content, got, step.want)
		}
	}
}

// roles is an STS in front of a cloud. The key id of its credentials is their expiry, in Unix seconds.
type roles struct {
	cloud http.Handler
	age   atomic.Int64 // the next credentials seem to be so many minutes old
}

func (s *roles) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/" || r.PostFormValue("Action") != "AssumeRole" {
		s.cloud.ServeHTTP(w, r)
		return
	}
	duration, err := time.ParseDuration(r.PostFormValue("DurationSeconds") + "s")
	if err != nil || duration > time.Hour { // the limit of every role, unless its owner raises it
		http.Error(w, "invalid DurationSeconds", http.StatusBadRequest)
		return
	}
	expiry := time.Now().Add(duration - time.Duration(s.age.Swap(0))*time.Minute)
	fmt.Fprintf(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%d</AccessKeyId>"+
		"<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration>"+
		"</Credentials></AssumeRoleResult></AssumeRoleResponse>", expiry.Unix(), expiry.UTC().Format(time.RFC3339))
}

// S3 refuses a presigned URL when the credentials that have signed it expire.
func TestBootURLOutlivesRoleSessions(t *testing.T) {
	for name, age := range map[string]int64{"a new session": 0, "a session near its end": 45} {
		t.Run(name, func(t *testing.T) {
			a := newAccount(t, nil)
			sts := &roles{cloud: a.Cloud}
			sts.age.Store(age)
			server := httptest.NewServer(sts)
			t.Cleanup(server.Close)
			file := filepath.Join(t.TempDir(), "config")
			must(t, os.WriteFile(file, []byte("[default]\nrole_arn = arn:aws:iam::123456789012:role/deploy\n"+
				"source_profile = user\n[profile user]\naws_access_key_id = USER\naws_secret_access_key = s\n"), 0o600))
			a.request.Config = attributes{
				"region": "eu-central-1", "endpoint": server.URL, "bucket": ec2test.Bucket, "poll_every": "100ms",
				"env": map[string]string{
					"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": file, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
				},
			}.with(nil)
			a.restart()
			spec := a.spec("web-1", shell("echo ready; exec sleep 600"))
			spec.Mounts = needBucket()[:1]
			began := time.Now()
			machine := a.create(spec)
			a.awaitLine(spec.ID, "ready")
			script := a.file(machine, "user-script")
			key := regexp.MustCompile(`X-Amz-Credential=(\d+)`).FindStringSubmatch(script)
			if key == nil {
				t.Fatalf("the role has not signed the URL:\n%s", script)
			}
			expiry, err := strconv.ParseInt(key[1], 10, 64)
			must(t, err)
			if valid := time.Unix(expiry, 0).Sub(began); valid < 20*time.Minute {
				t.Errorf("the URL is valid for %s, want 20 minutes", valid.Round(time.Second))
			}
		})
	}
}
