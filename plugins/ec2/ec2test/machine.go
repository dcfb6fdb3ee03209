package ec2test

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Machine is an EC2 instance.
type Machine struct {
	ID        string    `xml:"instanceId"`
	Image     string    `xml:"imageId"`
	Type      string    `xml:"instanceType"`
	State     string    `xml:"instanceState>name"`
	Reason    string    `xml:"stateReason>code"`
	Message   string    `xml:"stateReason>message"`
	Launched  time.Time `xml:"launchTime"`
	Subnet    string    `xml:"subnetId"`
	Zone      string    `xml:"placement>availabilityZone"`
	Address   string    `xml:"privateIpAddress,omitempty"`
	Public    string    `xml:"ipAddress,omitempty"`
	Token     string    `xml:"clientToken"`
	Lifecycle string    `xml:"instanceLifecycle,omitempty"`
	Profile   string    `xml:"iamInstanceProfile>arn"`
	Cores     int       `xml:"cpuOptions>coreCount"`
	Threads   int       `xml:"cpuOptions>threadsPerCore"`
	Groups    []Group   `xml:"groupSet>item"`
	Tags      []Tag     `xml:"tagSet>item"`

	Request   url.Values `xml:"-"` // the parameters of RunInstances
	Root      string     `xml:"-"` // the directory that is its file system
	Protected bool       `xml:"-"` // against termination
	Noticed   time.Time  `xml:"-"` // when its spot notice was issued

	hasVolume bool
	shutDown  context.CancelFunc
}

// Group is a security group.
type Group struct {
	ID string `xml:"groupId"`
}

// Tag is a tag of a machine.
type Tag struct {
	Key   string `xml:"key"`
	Value string `xml:"value"`
}

// Tag returns the value of a tag.
func (m *Machine) Tag(key string) string {
	if n := slices.IndexFunc(m.Tags, func(t Tag) bool { return t.Key == key }); n >= 0 {
		return m.Tags[n].Value
	}
	return ""
}

// Terminate shuts the machine down. reason is a code such as Server.SpotInstanceTermination. Call it in Cloud.Change.
func (m *Machine) Terminate(reason string) {
	if m.State != "terminated" && m.State != "shutting-down" {
		m.State, m.Reason, m.Message = "shutting-down", reason, reason
		m.shutDown()
	}
}

// Machines returns the machines that are not terminated, oldest first.
func (c *Cloud) Machines() (all []Machine) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.machines {
		if m.State != "terminated" {
			all = append(all, *m)
		}
	}
	return all
}

// Change changes the machines of an instance of instar.
func (c *Cloud) Change(instance string, change func(*Machine)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.machines {
		if m.Tag("instar:instance") == instance {
			change(m)
		}
	}
}

func (c *Cloud) newMachine(q query, template Template) *Machine {
	m := &Machine{
		ID: fmt.Sprintf("i-%017x", len(c.machines)+1), Image: q.Get("ImageId"), Type: q.Get("InstanceType"), State: "pending",
		Launched: time.Now().UTC().Truncate(time.Millisecond),
		Subnet:   cmp.Or(q.Get("SubnetId"), q.Get("NetworkInterface.1.SubnetId")),
		Address:  fmt.Sprintf("127.%d.%d.%d", 100+rand.N(100), rand.N(256), 1+len(c.machines)%250),
		Token:    q.Get("ClientToken"), Lifecycle: q.Get("InstanceMarketOptions.MarketType"),
		Profile: q.Get("IamInstanceProfile.Arn"),
		Cores:   1, Threads: 2, Request: q.Values, Protected: template.Protected && q.Get("DisableApiTermination") != "false",
	}
	m.Protected = m.Protected || template.Unstoppable && q.Get("DisableApiStop") != "false"
	m.Zone, m.Root = zoneOf(m.Subnet), filepath.Join(c.dir, m.ID)
	if name := q.Get("IamInstanceProfile.Name"); name != "" {
		m.Profile = "arn:aws:iam::123456789012:instance-profile/" + name
	}
	if m.Subnet != SubnetA2 {
		m.Public = m.Address
	}
	for _, id := range append(q.list("SecurityGroupId.%d"), q.list("NetworkInterface.1.SecurityGroupId.%d")...) {
		m.Groups = slices.Insert(m.Groups, 0, Group{id}) // EC2 does not keep the order
	}
	for n, key := range q.list("TagSpecification.1.Tag.%d.Key") {
		m.Tags = append(m.Tags, Tag{key, q.Get(fmt.Sprintf("TagSpecification.1.Tag.%d.Value", n+1))})
	}
	return m
}

func (c *Cloud) runInstances(q query, out *response) *failure {
	var template Template
	if version, err := strconv.Atoi(q.Get("LaunchTemplate.Version")); err == nil {
		template = c.templates[version-1]
	}
	m := c.newMachine(q, template)
	for _, earlier := range c.machines {
		switch {
		case c.behavior.IgnoreTokens || earlier.Token != m.Token || earlier.Zone != m.Zone:
		case earlier.Request.Encode() != q.Encode():
			return fail("IdempotentParameterMismatch",
				"Arguments on this idempotent request are inconsistent with arguments used in previous request(s).")
		case earlier.State == "terminated":
			return fail("IdempotentInstanceTerminated",
				"The client token you have provided is associated with a terminated instance.")
		default:
			out.Instances = []*Machine{earlier}
			return nil
		}
	}
	userData, err := base64.StdEncoding.DecodeString(q.Get("UserData"))
	switch {
	case err != nil || len(userData) > 16384:
		return fail("InvalidParameterValue", "User data is limited to 16384 bytes")
	case len(m.Token) > 64 ||
		slices.ContainsFunc(m.Tags, func(t Tag) bool { return len(t.Key) > 128 || len(t.Value) > 256 }):
		return fail("InvalidParameterValue", "A tag or the client token exceeds the maximum length")
	case len(template.Interfaces) > 0 && (q.Has("SubnetId") || q.Has("SecurityGroupId.1")):
		return fail("InvalidParameterCombination",
			"Network interfaces and an instance-level subnet ID may not be specified on the same request")
	case q.Has("BlockDeviceMapping.1.DeviceName") && !q.Has("BlockDeviceMapping.1.Ebs.VolumeSize"):
		return fail("MissingParameter", "The request must contain the parameter size or snapshotId")
	case q.Has("KeyName"):
		return fail("InvalidKeyPair.NotFound", "The key pair '%s' does not exist", q.Get("KeyName"))
	case slices.ContainsFunc(c.behavior.Full, func(full string) bool {
		return full == m.Zone || full == m.Type || full == m.Lifecycle
	}):
		return fail("InsufficientInstanceCapacity",
			"We currently do not have sufficient %s capacity in the Availability Zone you requested (%s).", m.Type, m.Zone)
	}
	m.Token = cmp.Or(c.behavior.Token, m.Token)
	ctx, cancel := context.WithCancel(context.Background())
	m.shutDown = cancel
	c.machines, out.Instances = append(c.machines, m), []*Machine{m}
	c.guests.Go(func() { c.live(ctx, m, userData) })
	if c.behavior.LoseLaunches > 0 {
		c.behavior.LoseLaunches--
		return fail("InternalError", "An internal error has occurred")
	}
	return nil
}

func (c *Cloud) isVisible(m *Machine) bool { return time.Since(m.Launched) >= c.behavior.VisibleAfter }

func (c *Cloud) find(id string) (*Machine, *failure) {
	if n := slices.IndexFunc(c.machines, func(m *Machine) bool { return m.ID == id && c.isVisible(m) }); n >= 0 {
		return c.machines[n], nil
	}
	return nil, fail("InvalidInstanceID.NotFound", "The instance ID '%s' does not exist", id)
}

func (c *Cloud) describeInstances(q query, out *response) *failure {
	out.Reservations = []response{{Instances: page(c, q, out, c.machines, func(m *Machine) bool {
		for name, values := range q.filters() {
			if !allows(values, m.Tag(strings.TrimPrefix(name, "tag:"))) {
				return false
			}
		}
		return c.isVisible(m) && !c.isNth("DescribeInstances", c.behavior.StaleEvery)
	})}}
	return nil
}

func (c *Cloud) terminateInstances(q query, _ *response) *failure {
	m, f := c.find(q.Get("InstanceId.1"))
	if f != nil {
		return f
	}
	if m.Protected {
		return fail("OperationNotPermitted",
			"The instance '%s' may not be terminated. Modify its 'disableApiTermination' instance attribute and try again.",
			m.ID)
	}
	m.Terminate("Client.UserInitiatedShutdown")
	return nil
}

func (c *Cloud) getConsoleOutput(q query, out *response) *failure {
	m, f := c.find(q.Get("InstanceId"))
	if f != nil {
		return f
	}
	if c.behavior.Xen && q.Get("Latest") == "true" {
		return fail("UnsupportedOperation", "This instance type does not support retrieving \"latest\" console logs.")
	}
	data, _ := os.ReadFile(filepath.Join(m.Root, "dev/console")) // missing before the boot
	text := strings.ReplaceAll(string(data), "\n", "\r\n")
	out.Output = base64.StdEncoding.EncodeToString([]byte(text[max(0,
		len(text)-cmp.Or(c.behavior.ConsoleBytes, 64<<10)):]))
	return nil
}

// notice is the status of a spot request.
type notice struct {
	Machine string    `xml:"instanceId"`
	Code    string    `xml:"status>code"`
	At      time.Time `xml:"status>updateTime"`
}

func (c *Cloud) describeNotices(q query, out *response) *failure {
	var all []notice
	for _, m := range c.machines {
		switch {
		case m.Lifecycle != "spot":
		case m.Noticed.IsZero():
			all = append(all, notice{m.ID, "fulfilled", m.Launched})
		default:
			all = append(all, notice{m.ID, "marked-for-termination", m.Noticed.UTC()})
		}
	}
	out.Notices = page(c, q, out, all, func(n notice) bool { return allows(q.filters()["status-code"], n.Code) })
	return nil
}
