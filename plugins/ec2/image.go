package ec2

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk"
)

// image is a pinned artifact: an AMI, or a version of a launch template with its AMI. Neither can be modified, so the
// digest is that of their ids.
type image struct {
	digest   string
	ami      types.Image
	template *types.LaunchTemplateSpecification // nil without a launch template
	defaults types.ResponseLaunchTemplateData
}

// pinnedImage returns the image that Resolve has pinned, also if the source has a newer one by now.
func (t *target) pinnedImage(ctx context.Context, a sdk.Artifact) (*image, error) {
	t.mu.Lock()
	found := t.images[a.Digest]
	t.mu.Unlock()
	if found != nil {
		return found, nil
	}
	found, err := t.findImage(ctx, a.Source, a.Digest)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.images[found.digest] = found
	return found, nil
}

// findImage returns the image of a source that has the digest, or the current one if the digest is empty.
func (t *target) findImage(ctx context.Context, source, digest string) (found *image, err error) {
	kind, rest, _ := strings.Cut(source, ":")
	owner, name, _ := strings.Cut(rest, "/")
	switch {
	case strings.HasPrefix(source, "ami-"):
		found, err = t.findAMI(ctx, &ec2.DescribeImagesInput{ImageIds: []string{source}}, digest)
	case kind == "image" && owner != "" && name != "":
		// without an owner, any account could publish a newer image of that name
		found, err = t.findAMI(ctx, &ec2.DescribeImagesInput{
			Owners: []string{owner}, Filters: []types.Filter{filter("name", name), filter("state", "available")},
			IncludeDeprecated: aws.Bool(digest != ""),
		}, digest)
	case kind == "template" && rest != "":
		found, err = t.findTemplate(ctx, rest, digest)
	case strings.HasPrefix(source, "lt-"):
		found, err = t.findTemplate(ctx, source, digest)
	default:
		return nil, sdk.InvalidConfig("artifact.source",
			"%q is not a valid source; use ami-ID, image:OWNER/NAME, template:NAME or template:NAME:VERSION", source)
	}
	switch {
	case strings.Contains(codeOf(err), "NotFound"), hasCode(err, "InvalidAMIID.Unavailable"):
		return nil, sdk.NotFound("%s is not available in %s (%s); images and launch templates belong to one region",
			source, t.config.Region, codeOf(err))
	case err != nil:
		return nil, explain(err)
	case found == nil && digest != "":
		return nil, sdk.NotFound("the pinned image of %s no longer exists in %s; apply the service again",
			source, t.config.Region)
	case found == nil:
		return nil, sdk.NotFound("%s has no image in %s that this account may use", source, t.config.Region)
	case found.ami.State != types.ImageStateAvailable:
		return nil, sdk.InvalidConfig("artifact.source", "the image %s is %s; it must be available",
			aws.ToString(found.ami.ImageId), found.ami.State)
	case strings.EqualFold(string(found.ami.Platform), "windows"):
		return nil, sdk.InvalidConfig("artifact.source",
			"%s is a Windows image; the driver needs Linux with cloud-init", source)
	}
	return found, nil
}

// findAMI returns the newest matching AMI, or nil.
func (t *target) findAMI(ctx context.Context, query *ec2.DescribeImagesInput, digest string) (newest *image, _ error) {
	order := func(ami types.Image) string { return aws.ToString(ami.CreationDate) + aws.ToString(ami.ImageId) }
	for pages := ec2.NewDescribeImagesPaginator(t.ec2, query); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, ami := range page.Images {
			own := digestOf(aws.ToString(ami.ImageId))
			if (digest == "" || digest == own) && (newest == nil || order(ami) > order(newest.ami)) {
				newest = &image{digest: own, ami: ami}
			}
		}
	}
	return newest, nil
}

// findTemplate returns a version of the launch template NAME[:VERSION], or nil.
func (t *target) findTemplate(ctx context.Context, reference, digest string) (*image, error) {
	name, wanted, _ := strings.Cut(reference, ":")
	query := &ec2.DescribeLaunchTemplateVersionsInput{LaunchTemplateName: &name}
	if checkIDs("", "lt-", name) == nil {
		query = &ec2.DescribeLaunchTemplateVersionsInput{LaunchTemplateId: &name}
	}
	if digest == "" {
		aliases := map[string]string{"": "$Default", "default": "$Default", "latest": "$Latest"}
		query.Versions = []string{cmp.Or(aliases[wanted], wanted)}
	}
	for pages := ec2.NewDescribeLaunchTemplateVersionsPaginator(t.ec2, query); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, v := range page.LaunchTemplateVersions {
			number := strconv.FormatInt(aws.ToInt64(v.VersionNumber), 10)
			own := digestOf(aws.ToString(v.LaunchTemplateId), number)
			if digest != "" && digest != own {
				continue
			}
			data := cmp.Or(v.LaunchTemplateData, &types.ResponseLaunchTemplateData{})
			if !strings.HasPrefix(aws.ToString(data.ImageId), "ami-") {
				return nil, sdk.InvalidConfig("artifact.source",
					"version %s of the launch template %s must have the id of an AMI, "+
						"so that all machines of a revision are the same; it has %q", number, name, aws.ToString(data.ImageId))
			}
			found, err := t.findAMI(ctx, &ec2.DescribeImagesInput{ImageIds: []string{*data.ImageId}}, "")
			if found != nil {
				found.digest, found.defaults = own, *data
				found.template = &types.LaunchTemplateSpecification{LaunchTemplateId: v.LaunchTemplateId, Version: &number}
			}
			return found, err
		}
	}
	return nil, nil
}

// network returns the subnet and the security groups of the launch template, if it has any.
func (i *image) network() (subnets, groups []string) {
	nic := i.primaryInterface()
	if nic < 0 {
		return nil, i.defaults.SecurityGroupIds
	}
	if id := aws.ToString(i.defaults.NetworkInterfaces[nic].SubnetId); id != "" {
		subnets = []string{id}
	}
	return subnets, i.defaults.NetworkInterfaces[nic].Groups
}

// primaryInterface returns the index of the launch template's primary network interface, or -1.
func (i *image) primaryInterface() int {
	return slices.IndexFunc(i.defaults.NetworkInterfaces,
		func(nic types.LaunchTemplateInstanceNetworkInterfaceSpecification) bool {
			return aws.ToInt32(nic.DeviceIndex) == 0 && aws.ToInt32(nic.NetworkCardIndex) == 0
		})
}
