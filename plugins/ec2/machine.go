package ec2

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// The tags of a machine. Their names have no slash, which EC2 refuses if tags are in the instance metadata.
const (
	tagPrefix     = "instar:"
	tagCluster    = tagPrefix + "cluster"
	tagTarget     = tagPrefix + "target"
	tagInstance   = tagPrefix + "instance"
	tagGeneration = tagPrefix + "generation"
	tagService    = tagPrefix + "service"
	tagRevision   = tagPrefix + "revision"
	tagDigest     = tagPrefix + "revision-digest"
	tagPort       = tagPrefix + "port:" // followed by the port's name
	tagAddress    = tagPrefix + "address"
	tagBucket     = tagPrefix + "bucket" // the bucket that has the boot script, if any
	// These have the values at the launch, from which a machine can drift.
	tagType    = tagPrefix + "type"
	tagGroups  = tagPrefix + "security-groups" // a digest, because the list can be too long for a tag
	tagProfile = tagPrefix + "instance-profile"
)

// machine is an EC2 instance.
type machine struct {
	types.Instance
	tags   map[string]string
	seen   time.Time                 // when EC2 has last described it
	notice *types.SpotInstanceStatus // EC2 has announced its end
	exit   *sdk.Exit                 // from its console, once it has stopped
}

func newMachine(described types.Instance) *machine {
	m := &machine{Instance: described, tags: map[string]string{}, seen: time.Now()}
	for _, tag := range described.Tags {
		m.tags[aws.ToString(tag.Key)] = aws.ToString(tag.Value)
	}
	if m.State == nil {
		m.State = &types.InstanceState{Name: types.InstanceStateNamePending}
	}
	m.StateReason = cmp.Or(m.StateReason, &types.StateReason{})
	return m
}

func (m *machine) id() string { return aws.ToString(m.InstanceId) }

func (m *machine) isPending() bool    { return m.State.Name == types.InstanceStateNamePending }
func (m *machine) isRunning() bool    { return m.State.Name == types.InstanceStateNameRunning }
func (m *machine) isTerminated() bool { return m.State.Name == types.InstanceStateNameTerminated }

// isLaunchedByDriver is false for a copy of a machine with all its tags, such as one that was restored from a backup.
// The driver must not terminate that as a duplicate.
func (m *machine) isLaunchedByDriver() bool {
	token := aws.ToString(m.ClientToken)
	return m.tags[tagInstance] != "" && (token == "" || strings.HasPrefix(token, tokenPrefix))
}

// progress orders the states. An instance that has stopped never runs again, even if a user starts its machine.
func (m *machine) progress() int {
	return slices.Index([]types.InstanceStateName{
		"pending", "running", "stopping", "stopped", "shutting-down", "terminated",
	}, m.State.Name)
}

// labels returns the instance without its state.
func (m *machine) labels() sdk.Instance {
	// A tag that a user has damaged gives 0. The machine must still be listed.
	generation, _ := strconv.ParseUint(m.tags[tagGeneration], 10, 64)
	revision, _ := strconv.Atoi(m.tags[tagRevision])
	return sdk.Instance{
		ID: m.tags[tagInstance], Cluster: m.tags[tagCluster], Generation: generation, Service: m.tags[tagService],
		Revision: revision, RevisionDigest: m.tags[tagDigest], Created: aws.ToTime(m.LaunchTime),
	}
}

// host returns the address at which nodes reach the machine, or "" if it has none.
func (m *machine) host() string {
	if m.tags[tagAddress] == "public" {
		return aws.ToString(m.PublicIpAddress)
	}
	return cmp.Or(aws.ToString(m.PrivateIpAddress), aws.ToString(m.Ipv6Address))
}

// groups returns the security groups of the primary network interface.
func (m *machine) groups() (ids []string) {
	groups := m.SecurityGroups
	for _, nic := range m.NetworkInterfaces {
		if a := nic.Attachment; a != nil && aws.ToInt32(a.DeviceIndex) == 0 && aws.ToInt32(a.NetworkCardIndex) == 0 {
			groups = nic.Groups
		}
	}
	for _, group := range groups {
		ids = append(ids, aws.ToString(group.GroupId))
	}
	return ids
}

// drift compares a running machine with its launch. A spot notice is drift, too: the machine serves until its
// replacement does.
func (m *machine) drift() *sdk.Drift {
	var d sdk.Drift
	if m.notice != nil {
		d.Changes, d.Since = []string{"EC2 has announced the end of the spot machine"}, aws.ToTime(m.notice.UpdateTime)
		d.Urgent = true
	}
	if launched := m.tags[tagType]; launched != string(m.InstanceType) {
		d.Changes = append(d.Changes, fmt.Sprintf("the instance type has changed from %s to %s", launched, m.InstanceType))
	}
	if launched := m.tags[tagGroups]; launched != "" && launched != digestOfSet(m.groups()) {
		d.Changes = append(d.Changes, "the machine has other security groups than at its launch")
	}
	profile := cmp.Or(m.IamInstanceProfile, &types.IamInstanceProfile{})
	if launched := m.tags[tagProfile]; launched != "" &&
		!strings.EqualFold(launched, path.Base(aws.ToString(profile.Arn))) {
		d.Changes = append(d.Changes, "the instance profile is no longer "+launched)
	}
	return &d
}

func digestOf(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return "sha256:" + hex.EncodeToString(sum[:])
}

func digestOfSet(parts []string) string { return digestOf(slices.Sorted(slices.Values(parts))...) }

// firstExisting returns the first machine that has not been destroyed, or nil. A machine that has terminated itself, or
// that EC2 has terminated, exists until Destroy, so that users learn why it has ended.
func (t *target) firstExisting(machines []*machine) *machine {
	for _, m := range machines {
		byRequest := aws.ToString(m.StateReason.Code) == "Client.UserInitiatedShutdown"
		if !m.isTerminated() || !byRequest && !statedir.IsDestroyed(t.StateDir, m.tags[tagInstance]) {
			return m
		}
	}
	return nil
}

func (t *target) instances(ctx context.Context, all fleet) (list []sdk.Instance) {
	for _, machines := range all {
		if m := t.firstExisting(machines); m != nil {
			list = append(list, t.instance(ctx, m))
		}
	}
	return list
}

func (t *target) instance(ctx context.Context, m *machine) sdk.Instance {
	i := m.labels()
	i.Addresses, i.Drift = map[string]string{}, &sdk.Drift{}
	if m.Placement != nil {
		i.Zone = aws.ToString(m.Placement.AvailabilityZone)
	}
	for key, number := range m.tags {
		if name, ok := strings.CutPrefix(key, tagPort); ok && m.host() != "" {
			i.Addresses[name] = net.JoinHostPort(m.host(), number)
		}
	}
	switch {
	case m.isPending():
		i.State = sdk.StateCreating
	case m.isRunning():
		i.State, i.Drift = sdk.StateRunning, m.drift()
		err := t.inventory.noticeError()
		if err != nil && m.InstanceLifecycle == types.InstanceLifecycleTypeSpot {
			i.Drift.Unknown = "spot notices cannot be read: " + err.Error()
		}
	default:
		i.State, i.Exit = sdk.StateExited, t.exitOf(ctx, m)
	}
	i.Fingerprint = digestOf(append([]string{m.id()}, i.Drift.Changes...)...) // Watch reports drift when this changes
	return i
}
