package ec2

import (
	"cmp"
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk"
)

// placement is one way to launch a machine.
type placement struct {
	Subnet string             `json:"subnet"`
	Type   types.InstanceType `json:"type"`
	Spot   bool               `json:"spot"`
}

// placements returns all ways to launch a machine, the best first: spot before on demand, then the zone and the subnet
// with the fewest machines of the revision, then the preferred type. Spot capacity that EC2 is reclaiming comes last.
func (r *request) placements(all fleet) []placement {
	inSubnet, inZone, reclaimed := map[string]int{}, map[string]int{}, map[placement]int{}
	for _, machines := range all {
		m := machines[0]
		switch subnet := aws.ToString(m.SubnetId); {
		case m.notice != nil:
			reclaimed[placement{subnet, m.InstanceType, true}] = 1
		case (m.isPending() || m.isRunning()) && m.tags[tagService] == r.spec.Service &&
			m.tags[tagRevision] == r.tags[tagRevision]:
			inSubnet[subnet]++
		}
	}
	for _, s := range r.subnets {
		inZone[aws.ToString(s.AvailabilityZone)] += inSubnet[aws.ToString(s.SubnetId)]
	}
	rank := func(s types.Subnet) []int {
		return []int{inZone[aws.ToString(s.AvailabilityZone)], inSubnet[aws.ToString(s.SubnetId)]}
	}
	// Ties depend only on the instance. So services with one machine use all zones, and all nodes choose alike.
	tie := func(s types.Subnet) string { return digestOf(r.spec.ID, aws.ToString(s.SubnetId)) }
	subnets := slices.SortedFunc(slices.Values(r.subnets), func(a, b types.Subnet) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(tie(a), tie(b)))
	})
	var list []placement
	for _, spot := range r.markets() {
		for _, s := range subnets {
			for _, instanceType := range r.types {
				list = append(list, placement{aws.ToString(s.SubnetId), instanceType, spot})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b placement) int { return cmp.Compare(reclaimed[a], reclaimed[b]) })
	return list
}

// markets returns the values of placement.Spot to try. A request cannot turn off the spot market of a launch template.
func (r *request) markets() []bool {
	inherited := r.image.defaults.InstanceMarketOptions
	switch {
	case r.workload.Market == spotOnly, inherited != nil && inherited.MarketType == types.MarketTypeSpot:
		return []bool{true}
	case r.workload.Market == spotFirst:
		return []bool{true, false}
	}
	return []bool{false}
}

// readSubnets returns the subnets with the given ids, or else those of the default VPC.
func (t *target) readSubnets(ctx context.Context, ids []string) (subnets []types.Subnet, _ error) {
	query := &ec2.DescribeSubnetsInput{SubnetIds: ids}
	if len(ids) == 0 {
		query.Filters = []types.Filter{filter("default-for-az", "true")}
	}
	for pages := ec2.NewDescribeSubnetsPaginator(t.ec2, query); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, explain(err)
		}
		subnets = append(subnets, page.Subnets...)
	}
	if len(subnets) == 0 {
		return nil, sdk.InvalidConfig("subnets", "%s has no default VPC; set subnets in the service or in the target",
			t.config.Region)
	}
	return subnets, nil
}

// usableTypes returns the instance types in the order of preference. It checks all of them, so that a wrong one does
// not stay hidden until the first one is out of capacity.
func (t *target) usableTypes(ctx context.Context, r *request) (wanted []types.InstanceType, _ error) {
	for _, name := range firstList(r.workload.InstanceTypes, []string{string(r.image.defaults.InstanceType)}) {
		if name == "" {
			return nil, sdk.InvalidConfig("instance_types", `the machine needs a type (example: ["t3.small", "t3a.small"])`)
		}
		if !slices.Contains(wanted, types.InstanceType(name)) {
			wanted = append(wanted, types.InstanceType(name))
		}
	}
	for pages := ec2.NewDescribeInstanceTypesPaginator(t.ec2,
		&ec2.DescribeInstanceTypesInput{InstanceTypes: wanted}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, explain(err)
		}
		for _, info := range page.InstanceTypes {
			if err := r.checkType(info); err != nil {
				return nil, err
			}
		}
	}
	return wanted, nil
}

func (r *request) checkType(info types.InstanceTypeInfo) error {
	architecture, limits := types.ArchitectureType(r.image.ami.Architecture), r.spec.Resources
	switch {
	case info.ProcessorInfo != nil && architecture != "" &&
		!slices.Contains(info.ProcessorInfo.SupportedArchitectures, architecture):
		return sdk.InvalidConfig("instance_types", "%s cannot run the image, which is for %s",
			info.InstanceType, architecture)
	case info.MemoryInfo != nil && aws.ToInt64(info.MemoryInfo.SizeInMiB)<<20 < limits.Memory:
		return sdk.InvalidConfig("instance_types", "%s has %d MiB of memory, less than resources.memory",
			info.InstanceType, aws.ToInt64(info.MemoryInfo.SizeInMiB))
	case info.VCpuInfo != nil && int64(aws.ToInt32(info.VCpuInfo.DefaultVCpus))*1000 < limits.CPU:
		return sdk.InvalidConfig("instance_types", "%s has %d vCPUs, less than resources.cpu",
			info.InstanceType, aws.ToInt32(info.VCpuInfo.DefaultVCpus))
	}
	return nil
}
