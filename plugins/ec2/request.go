package ec2

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk"
)

// tokenPrefix begins the client token of every launch.
const tokenPrefix = "instar-"

// request has everything for the launch of a machine. A setting comes from the workload, or else from the launch
// template, or else from the target.
type request struct {
	spec     sdk.InstanceSpec
	workload *workload
	image    *image
	subnets  []types.Subnet
	types    []types.InstanceType
	groups   []string
	tags     map[string]string
	script   string
	userData string
}

func firstList(lists ...[]string) []string {
	for _, list := range lists {
		if len(list) > 0 {
			return list
		}
	}
	return nil
}

// newRequest checks a workload, and only reads. The request has no user data yet.
func (t *target) newRequest(ctx context.Context, spec sdk.InstanceSpec, w *workload) (*request, error) {
	script, err := bootScript(spec, w)
	if err != nil {
		return nil, err
	}
	r := &request{spec: spec, workload: w, script: script}
	r.image, err = t.pinnedImage(ctx, spec.Artifact)
	if err != nil {
		return nil, err
	}
	subnets, groups := r.image.network()
	r.groups = firstList(w.SecurityGroups, groups, t.config.SecurityGroups)
	r.types, err = t.usableTypes(ctx, r)
	if err != nil {
		return nil, err
	}
	r.subnets, err = t.readSubnets(ctx, firstList(w.Subnets, subnets, t.config.Subnets))
	if err != nil {
		return nil, err
	}
	r.subnets, err = t.subnetsOfVolumes(ctx, w.Volumes, r.subnets)
	if err != nil {
		return nil, err
	}
	r.tags = t.tagsOf(r)
	return r, nil
}

func (t *target) tagsOf(r *request) map[string]string {
	tags := map[string]string{
		"Name": r.spec.ID, tagCluster: t.cluster, tagTarget: t.name, tagInstance: r.spec.ID, tagService: r.spec.Service,
		tagGeneration: strconv.FormatUint(r.spec.Generation, 10), tagRevision: strconv.Itoa(r.spec.Revision),
		tagDigest: r.spec.RevisionDigest, tagAddress: t.config.Address,
	}
	maps.Copy(tags, t.config.Tags)
	maps.Copy(tags, r.workload.Tags)
	for name, number := range portsOf(r.spec) {
		tags[tagPort+name] = strconv.Itoa(number)
	}
	if len(r.groups) > 0 {
		tags[tagGroups] = digestOfSet(r.groups)
	}
	inherited := cmp.Or(r.image.defaults.IamInstanceProfile, &types.LaunchTemplateIamInstanceProfileSpecification{})
	if profile := cmp.Or(r.workload.InstanceProfile, aws.ToString(inherited.Arn),
		aws.ToString(inherited.Name)); profile != "" {
		tags[tagProfile] = path.Base(profile)
	}
	return tags
}

// input returns the parameters of RunInstances. They have the tags, so a machine never exists without them.
func (r *request) input(p placement) (*ec2.RunInstancesInput, error) {
	tags := []types.Tag{{Key: aws.String(tagType), Value: aws.String(string(p.Type))}}
	for _, key := range slices.Sorted(maps.Keys(r.tags)) {
		tags = append(tags, types.Tag{Key: &key, Value: aws.String(r.tags[key])})
	}
	token := digestOf(r.tags[tagCluster], r.tags[tagTarget], r.spec.ID, p.Subnet, string(p.Type),
		strconv.FormatBool(p.Spot))
	in := &ec2.RunInstancesInput{
		MinCount: aws.Int32(1), MaxCount: aws.Int32(1), ClientToken: aws.String(tokenPrefix + token[len(token)-48:]),
		ImageId: r.image.ami.ImageId, LaunchTemplate: r.image.template, InstanceType: p.Type, UserData: &r.userData,
		TagSpecifications: []types.TagSpecification{
			{ResourceType: types.ResourceTypeInstance, Tags: tags}, {ResourceType: types.ResourceTypeVolume, Tags: tags},
		},
	}
	if r.image.defaults.MetadataOptions == nil {
		in.MetadataOptions = &types.InstanceMetadataOptionsRequest{HttpTokens: types.HttpTokensStateRequired}
	}
	if aws.ToBool(r.image.defaults.DisableApiTermination) {
		in.DisableApiTermination = aws.Bool(false)
	}
	if aws.ToBool(r.image.defaults.DisableApiStop) { // it prevents termination, too
		in.DisableApiStop = aws.Bool(false)
	}
	if p.Spot {
		// A persistent request would launch another machine after Destroy.
		in.InstanceMarketOptions = &types.InstanceMarketOptionsRequest{
			MarketType: types.MarketTypeSpot, SpotOptions: &types.SpotMarketOptions{
				SpotInstanceType:             types.SpotInstanceTypeOneTime,
				InstanceInterruptionBehavior: types.InstanceInterruptionBehaviorTerminate,
			},
		}
	}
	if r.workload.KeyName != "" {
		in.KeyName = &r.workload.KeyName
	}
	switch profile := r.workload.InstanceProfile; {
	case strings.HasPrefix(profile, "arn:"):
		in.IamInstanceProfile = &types.IamInstanceProfileSpecification{Arn: &profile}
	case profile != "":
		in.IamInstanceProfile = &types.IamInstanceProfileSpecification{Name: &profile}
	}
	return in, errors.Join(r.setNetwork(in, p.Subnet), r.setDisks(in))
}

// setNetwork sets subnet and security groups. If the launch template has network interfaces, EC2 accepts them only
// there.
func (r *request) setNetwork(in *ec2.RunInstancesInput, subnet string) error {
	primary := r.image.primaryInterface()
	if primary < 0 {
		in.SubnetId, in.SecurityGroupIds = &subnet, r.groups
		return nil
	}
	if err := convert(r.image.defaults.NetworkInterfaces, &in.NetworkInterfaces); err != nil {
		return err
	}
	for n := range in.NetworkInterfaces {
		in.NetworkInterfaces[n].SubnetId = cmp.Or(in.NetworkInterfaces[n].SubnetId, &subnet)
	}
	nic := &in.NetworkInterfaces[primary]
	nic.DeviceIndex, nic.SubnetId, nic.Groups = aws.Int32(0), &subnet, r.groups
	return nil
}

// setDisks sets the size of the root disk, and lets EC2 delete all disks with the machine, which not every image does.
func (r *request) setDisks(in *ec2.RunInstancesInput) error {
	if err := convert(r.image.defaults.BlockDeviceMappings, &in.BlockDeviceMappings); err != nil {
		return err
	}
	for _, disk := range r.image.ami.BlockDeviceMappings {
		isSame := func(d types.BlockDeviceMapping) bool {
			return aws.ToString(d.DeviceName) == aws.ToString(disk.DeviceName)
		}
		if disk.Ebs != nil && !slices.ContainsFunc(in.BlockDeviceMappings, isSame) {
			in.BlockDeviceMappings = append(in.BlockDeviceMappings, types.BlockDeviceMapping{
				DeviceName: disk.DeviceName, Ebs: &types.EbsBlockDevice{VolumeSize: disk.Ebs.VolumeSize},
			})
		}
	}
	for _, disk := range in.BlockDeviceMappings {
		if disk.Ebs == nil {
			continue
		}
		disk.Ebs.DeleteOnTermination = cmp.Or(disk.Ebs.DeleteOnTermination, aws.Bool(true))
		if r.workload.DiskGiB > 0 && aws.ToString(disk.DeviceName) == aws.ToString(r.image.ami.RootDeviceName) {
			disk.Ebs.VolumeSize = &r.workload.DiskGiB
		}
	}
	return nil
}

// convert copies settings of a launch template into a request. The AWS SDK has two types with the same fields for each.
func convert[From, To any](from []From, to *[]To) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}
