package ec2

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

const doc = "Each instance is an Amazon EC2 machine from an AMI or a launch template. Machines are spread over " +
	"subnets, " +
	"and a spot machine is replaced when EC2 announces its end."

var targetSchema = sdk.Schema{
	{Name: "region", Type: cty.String, Required: true, Doc: "The AWS region, such as eu-central-1."},
	{
		Name: "env", Type: cty.Map(cty.String), Sensitive: true,
		Doc: "Environment variables of the AWS SDK, such as AWS_PROFILE. By default it uses ~/.aws or the role of the node.",
	},
	{Name: "endpoint", Type: cty.String, Doc: "One URL for all AWS services, for a compatible cloud or an emulator."},
	{
		Name: "subnets", Type: cty.List(cty.String),
		Doc: "Ids of the subnets for services that name none. By default those of the default VPC.",
	},
	{Name: "security_groups", Type: cty.List(cty.String), Doc: "Ids of the security groups for services that name none."},
	{Name: "tags", Type: cty.Map(cty.String), Doc: "Tags of all machines and their disks."},
	{
		Name: "address", Type: cty.String, Default: cty.StringVal("private"),
		Doc: "The address at which nodes reach a machine: private or public.",
	},
	{
		Name: "bucket", Type: cty.String,
		Doc: "A private S3 bucket through which machines get secrets, and configs that are too large for user data.",
	},
	{
		Name: "poll_every", Type: cty.String, Default: cty.StringVal("5s"),
		Doc: "How often the driver reads machines and spot notices.",
	},
	{
		Name: "usage_every", Type: cty.String, Default: cty.StringVal("1m"),
		Doc: "How often the driver reads usage from CloudWatch, which AWS charges for. 0s: never.",
	},
	{
		Name: "visible_within", Type: cty.String, Default: cty.StringVal("30s"),
		Doc: "How long the driver looks for the machine of a launch without an answer, before it repeats the launch.",
	},
}

var workloadSchema = sdk.Schema{
	{
		Name: "instance_types", Type: cty.List(cty.String),
		Doc: "Instance types, the preferred one first. By default that of the launch template.",
	},
	{
		Name: "command", Type: cty.List(cty.String),
		Doc: "The program and its arguments. The machine shuts down when it ends. By default the image starts its " +
			"own programs.",
	},
	{
		Name: "user", Type: cty.String,
		Doc: "The user of the image that runs the command and owns secret files. By default root.",
	},
	{
		Name: "market", Type: cty.String, Default: cty.StringVal(onDemand),
		Doc: "on_demand, spot, or spot_first, which launches on demand if there is no spot capacity.",
	},
	{Name: "subnets", Type: cty.List(cty.String), Doc: "Ids of the subnets over which the machines are spread."},
	{Name: "security_groups", Type: cty.List(cty.String), Doc: "Ids of the security groups."},
	{Name: "instance_profile", Type: cty.String, Doc: "Name or ARN of the IAM instance profile."},
	{Name: "key_name", Type: cty.String, Doc: "Name of an SSH key pair."},
	{Name: "disk_gib", Type: cty.Number, Doc: "Size of the root disk in GiB. By default that of the image."},
	{
		Name: "volumes", Type: cty.Map(cty.String),
		Doc: "Ids of existing EBS volumes, by the absolute path at which the machine mounts them.",
	},
	{Name: "tags", Type: cty.Map(cty.String), Doc: "Tags of the machines and their disks."},
}

// The values of the attribute market.
const (
	onDemand  = "on_demand"
	spotOnly  = "spot"
	spotFirst = "spot_first"
)

// duration is an attribute such as "30s".
type duration struct{ time.Duration }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *duration) UnmarshalText(text []byte) (err error) {
	d.Duration, err = time.ParseDuration(string(text))
	if err != nil || d.Duration < 0 {
		return fmt.Errorf("%q is not a valid duration (example: 30s)", text)
	}
	return nil
}

// settings are the attributes that both a target and a workload have.
type settings struct {
	Subnets        []string          `json:"subnets"`
	SecurityGroups []string          `json:"security_groups"`
	Tags           map[string]string `json:"tags"`
}

func (s *settings) check() error {
	for key := range s.Tags {
		if key == "" || strings.HasPrefix(key, tagPrefix) || strings.HasPrefix(strings.ToLower(key), "aws:") {
			return sdk.InvalidConfig("tags", "%q is not a valid name: it must not be empty, or begin with instar: or aws:", key)
		}
	}
	if err := checkIDs("subnets", "subnet-", s.Subnets...); err != nil {
		return err
	}
	return checkIDs("security_groups", "sg-", s.SecurityGroups...)
}

var (
	hexID      = regexp.MustCompile(`^[0-9a-f]{8,17}$`)
	regionName = regexp.MustCompile(`^[a-zA-Z0-9-]+$`)
	zoneName   = regexp.MustCompile(`^[a-z-]+-[0-9][a-z]$`)
)

func checkIDs(attribute, prefix string, ids ...string) error {
	for n, id := range ids {
		if digits, ok := strings.CutPrefix(id, prefix); !ok || !hexID.MatchString(digits) {
			return sdk.InvalidConfig(attribute, "%q is not a valid id (example: %s0123456789abcdef0)", id, prefix)
		}
		if slices.Contains(ids[:n], id) {
			return sdk.InvalidConfig(attribute, "%s is listed twice", id)
		}
	}
	return nil
}

// targetConfig is a decoded target block.
type targetConfig struct {
	settings
	Region        string            `json:"region"`
	Env           map[string]string `json:"env"`
	Endpoint      string            `json:"endpoint"`
	Address       string            `json:"address"`
	Bucket        string            `json:"bucket"`
	PollEvery     duration          `json:"poll_every"`
	UsageEvery    duration          `json:"usage_every"`
	VisibleWithin duration          `json:"visible_within"`
}

func (c *targetConfig) check() error {
	endpoint, err := url.Parse(c.Endpoint)
	switch {
	case !regionName.MatchString(c.Region) || zoneName.MatchString(c.Region):
		return sdk.InvalidConfig("region", "%q is not a valid region (example: eu-central-1)", c.Region)
	case c.Endpoint != "" &&
		(err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https"):
		return sdk.InvalidConfig("endpoint", "%q is not a valid URL (example: https://cloud.example.com)", c.Endpoint)
	case c.Address != "private" && c.Address != "public":
		return sdk.InvalidConfig("address", "%q is not valid; use private or public", c.Address)
	case strings.ContainsAny(c.Bucket, "/: "):
		return sdk.InvalidConfig("bucket", "%q is not the name of a bucket; write it without s3:// and without a path",
			c.Bucket)
	case c.PollEvery.Duration < 10*time.Millisecond || c.PollEvery.Duration > time.Minute:
		return sdk.InvalidConfig("poll_every", "it must be between 10ms and 1m, because a spot notice lasts two minutes")
	case c.VisibleWithin.Duration > 4*time.Minute:
		return sdk.InvalidConfig("visible_within", "it must be at most 4m, because instard waits five minutes for a machine")
	}
	for name := range c.Env {
		if !strings.HasPrefix(name, "AWS_") {
			return sdk.InvalidConfig("env", "the names of all variables must begin with AWS_")
		}
	}
	return c.settings.check()
}

// workload is a decoded compute block.
type workload struct {
	settings
	InstanceTypes   []string          `json:"instance_types"`
	Command         []string          `json:"command"`
	User            string            `json:"user"`
	Market          string            `json:"market"`
	InstanceProfile string            `json:"instance_profile"`
	KeyName         string            `json:"key_name"`
	DiskGiB         int32             `json:"disk_gib"`
	Volumes         map[string]string `json:"volumes"`
}

func decodeWorkload(spec sdk.InstanceSpec) (*workload, error) {
	var w workload
	if err := sdk.Decode(workloadSchema, spec.Config, &w); err != nil {
		return nil, err
	}
	if len(spec.Command) > 0 {
		w.Command = spec.Command
	}
	switch {
	case !slices.Contains([]string{onDemand, spotOnly, spotFirst}, w.Market):
		return nil, sdk.InvalidConfig("market", "%q is not valid; use on_demand, spot or spot_first", w.Market)
	case w.DiskGiB < 0:
		return nil, sdk.InvalidConfig("disk_gib", "it must not be negative")
	case len(w.Command) > 0 && w.Command[0] == "":
		return nil, sdk.InvalidConfig("command", "the name of the program is empty")
	case len(w.Command) == 0 && spec.Resources != sdk.Resources{}:
		return nil, sdk.Unsupported(
			"resources limit the command, and the service has none; remove them, and choose the size with instance_types")
	}
	if err := checkVolumes(w.Volumes); err != nil {
		return nil, err
	}
	return &w, w.check()
}
