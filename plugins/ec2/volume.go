package ec2

import (
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk"
)

// deviceLetters end the device names of volumes, in the order of their paths. Images use the first letters of the
// alphabet.
const deviceLetters = "ponmlkji"

func checkVolumes(volumes map[string]string) error {
	if len(volumes) > len(deviceLetters) {
		return sdk.InvalidConfig("volumes", "a machine can have at most %d volumes", len(deviceLetters))
	}
	for at := range volumes {
		if !path.IsAbs(at) || path.Clean(at) == "/" {
			return sdk.InvalidConfig("volumes",
				`%q is not a valid mount point (example: { "/var/lib/data" = "vol-0123456789abcdef0" })`, at)
		}
	}
	return checkIDs("volumes", "vol-", slices.Collect(maps.Values(volumes))...)
}

func (t *target) readVolume(ctx context.Context, id string) (types.Volume, error) {
	out, err := t.ec2.DescribeVolumes(ctx, &ec2.DescribeVolumesInput{VolumeIds: []string{id}})
	if err != nil {
		return types.Volume{}, explain(err)
	}
	if len(out.Volumes) == 0 {
		return types.Volume{}, sdk.InvalidConfig("volumes", "no volume %s in %s", id, t.config.Region)
	}
	return out.Volumes[0], nil
}

// subnetsOfVolumes checks that the volumes are free, and returns the subnets in their zone.
func (t *target) subnetsOfVolumes(
	ctx context.Context, volumes map[string]string, subnets []types.Subnet,
) ([]types.Subnet, error) {
	for _, id := range volumes {
		v, err := t.readVolume(ctx, id)
		if err != nil {
			return nil, err
		}
		zone := aws.ToString(v.AvailabilityZone)
		subnets = slices.DeleteFunc(subnets, func(s types.Subnet) bool { return aws.ToString(s.AvailabilityZone) != zone })
		switch {
		case len(subnets) == 0:
			return nil, sdk.InvalidConfig("volumes",
				"%s is in %s; all volumes and one of the subnets must be in the same zone", id, zone)
		case aws.ToBool(v.MultiAttachEnabled):
			return nil, sdk.InvalidConfig("volumes",
				"%s allows Multi-Attach, so two machines could damage its file system; turn that off", id)
		case v.State != types.VolumeStateAvailable:
			return nil, sdk.Unavailable(2*time.Second,
				`the volume %s is %s; a service with volumes needs count = 1 and strategy = "recreate"`, id, v.State)
		}
	}
	return subnets, nil
}

// attachVolumes attaches the volumes that the machine does not have yet. Its boot script waits for them. EC2 detaches
// them when the machine terminates.
func (t *target) attachVolumes(ctx context.Context, m *machine, volumes map[string]string) error {
	for n, at := range slices.Sorted(maps.Keys(volumes)) {
		v, err := t.readVolume(ctx, volumes[at])
		if err != nil {
			return err
		}
		if slices.ContainsFunc(v.Attachments, func(a types.VolumeAttachment) bool {
			return aws.ToString(a.InstanceId) == m.id()
		}) {
			continue
		}
		device := "/dev/sd" + deviceLetters[n:n+1]
		if _, err := t.ec2.AttachVolume(ctx,
			&ec2.AttachVolumeInput{InstanceId: m.InstanceId, VolumeId: v.VolumeId, Device: &device}); err != nil {
			return explain(err)
		}
	}
	return nil
}
