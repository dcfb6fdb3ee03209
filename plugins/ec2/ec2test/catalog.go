package ec2test

import (
	"fmt"
	"path"
	"slices"
	"strconv"
)

// These exist in every cloud. The subnets A and A2 are in the same zone, and the volume is in the zone of subnet B.
const (
	AMI      = "ami-00000000000000001"
	SubnetA  = "subnet-000000a1"
	SubnetA2 = "subnet-000000a2"
	SubnetB  = "subnet-000000b1"
	ZoneA    = "eu-central-1a"
	ZoneB    = "eu-central-1b"
	Volume   = "vol-00000001"
	Bucket   = "boot"
)

type subnet struct {
	ID      string `xml:"subnetId"`
	Zone    string `xml:"availabilityZone"`
	Default bool   `xml:"defaultForAz"`
}

var subnets = []subnet{{SubnetA, ZoneA, true}, {SubnetA2, ZoneA, false}, {SubnetB, ZoneB, true}}

func zoneOf(id string) string {
	if n := slices.IndexFunc(subnets, func(s subnet) bool { return s.ID == id }); n >= 0 {
		return subnets[n].Zone
	}
	return ""
}

func (c *Cloud) describeSubnets(q query, out *response) *failure {
	ids := q.list("SubnetId.%d")
	for _, id := range ids {
		if zoneOf(id) == "" {
			return fail("InvalidSubnetID.NotFound", "The subnet ID '%s' does not exist", id)
		}
	}
	out.Subnets = page(c, q, out, subnets, func(s subnet) bool {
		return allows(ids, s.ID) && allows(q.filters()["default-for-az"], strconv.FormatBool(s.Default))
	})
	return nil
}

// allows reports whether a filter is absent, or has a pattern that matches the value.
func allows(patterns []string, value string) bool {
	return patterns == nil || slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, err := path.Match(pattern, value)
		return matches && err == nil
	})
}

type instanceType struct {
	Name         string `xml:"instanceType"`
	Architecture string `xml:"processorInfo>supportedArchitectures>item"`
	CPUs         int    `xml:"vCpuInfo>defaultVCpus"`
	MiB          int    `xml:"memoryInfo>sizeInMiB"`
}

var instanceTypes = []instanceType{
	{"t3.micro", "x86_64", 2, 1024}, {"t3a.micro", "x86_64", 2, 1024}, {"t4g.micro", "arm64", 2, 1024},
}

func (c *Cloud) describeTypes(q query, out *response) *failure {
	names := q.list("InstanceType.%d")
	for _, name := range names {
		if !slices.ContainsFunc(instanceTypes, func(t instanceType) bool { return t.Name == name }) {
			return fail("InvalidInstanceType", "The following supplied instance types do not exist: [%s]", name)
		}
	}
	out.Types = page(c, q, out, instanceTypes, func(t instanceType) bool { return allows(names, t.Name) })
	return nil
}

// Image is an AMI of the owner "amazon". Its root disk is not deleted with a machine, as in many images of the
// marketplace.
type Image struct {
	ID           string `xml:"imageId"`
	Name         string `xml:"name"`
	State        string `xml:"imageState"`
	Created      string `xml:"creationDate"`
	Architecture string `xml:"architecture"`
	Root         string `xml:"rootDeviceName"`
	Disk         string `xml:"blockDeviceMapping>item>deviceName"`
	GiB          int    `xml:"blockDeviceMapping>item>ebs>volumeSize"`
	DeletesDisk  bool   `xml:"blockDeviceMapping>item>ebs>deleteOnTermination"`
}

// AddImage publishes an AMI, and deprecates the earlier ones.
func (c *Cloud) AddImage(id, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	created := fmt.Sprintf("%d-01-01T00:00:00.000Z", 2020+len(c.images))
	c.images = append(c.images, Image{id, name, "available", created, "x86_64", "/dev/xvda", "/dev/xvda", 8, false})
}

func (c *Cloud) describeImages(q query, out *response) *failure {
	ids := q.list("ImageId.%d")
	if ids != nil && !slices.ContainsFunc(c.images, func(i Image) bool { return allows(ids, i.ID) }) {
		return fail("InvalidAMIID.NotFound", "The image id '%s' does not exist", ids)
	}
	out.Images = page(c, q, out, c.images, func(i Image) bool {
		isListed := i == c.images[len(c.images)-1] || ids != nil || q.Get("IncludeDeprecated") == "true"
		return isListed && allows(ids, i.ID) && allows(q.list("Owner.%d"), "amazon") && allows(q.filters()["name"], i.Name)
	})
	return nil
}

// Template is a version of the launch template "web".
type Template struct {
	ID          string      `xml:"launchTemplateId"`
	Version     int         `xml:"versionNumber"`
	Image       string      `xml:"launchTemplateData>imageId"`
	Type        string      `xml:"launchTemplateData>instanceType"`
	UserData    string      `xml:"launchTemplateData>userData"`
	Protected   bool        `xml:"launchTemplateData>disableApiTermination"`
	Unstoppable bool        `xml:"launchTemplateData>disableApiStop"`
	Interfaces  []Interface `xml:"launchTemplateData>networkInterfaceSet>item"`
}

// Interface is the primary network interface of a Template.
type Interface struct {
	Subnet string   `xml:"subnetId,omitempty"`
	Public bool     `xml:"associatePublicIpAddress"`
	Groups []string `xml:"groupSet>groupId"`
}

// AddTemplate adds a version to the launch template "web". The first one stays the default.
func (c *Cloud) AddTemplate(t Template) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.ID, t.Version = "lt-00000001", len(c.templates)+1
	c.templates = append(c.templates, t)
}

func (c *Cloud) describeTemplates(q query, out *response) *failure {
	if len(c.templates) == 0 || q.Get("LaunchTemplateName") != "web" && q.Get("LaunchTemplateId") != c.templates[0].ID {
		return fail("InvalidLaunchTemplateName.NotFoundException", "The specified launch template does not exist.")
	}
	out.Templates = page(c, q, out, c.templates, func(t Template) bool {
		v := q.Get("LaunchTemplateVersion.1")
		return v == "" || v == strconv.Itoa(t.Version) || v == "$Default" && t.Version == 1 ||
			v == "$Latest" && t.Version == len(c.templates)
	})
	return nil
}
