package ec2_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/ec2/ec2test"
	"github.com/instarhq/instar/sdk"
)

var errEnough = errors.New("enough")

// loseLaunch launches a machine, but the driver gets an error and is restarted.
func (a *account) loseLaunch(b ec2test.Behavior) sdk.InstanceSpec {
	b.LoseLaunches = 1
	a.Behave(b)
	spec := a.spec("web-1", nil)
	a.refuse(spec, sdk.CodeUnavailable, "InternalError")
	a.wantMachines(1)
	a.restart()
	return spec
}

func TestI4LostAnswerWithoutClientTokens(t *testing.T) {
	a := newAccount(t, attributes{"visible_within": "2m"})
	a.create(a.loseLaunch(ec2test.Behavior{IgnoreTokens: true, VisibleAfter: time.Second}))
	a.wantMachines(1)
}

func TestI4LostAnswerOnAnotherNode(t *testing.T) {
	a := newAccount(t, nil)
	spec := a.loseLaunch(ec2test.Behavior{VisibleAfter: time.Second})
	a.moveLease()
	a.create(spec)
	a.wantMachines(1)
}

func TestI4DestroyBeforeTheMachineIsListed(t *testing.T) {
	a := newAccount(t, attributes{"visible_within": "2m"})
	spec := a.loseLaunch(ec2test.Behavior{VisibleAfter: time.Second})
	must(t, a.driver.Destroy(t.Context(), spec.ID, 0))
	a.wantMachines(0)
	a.moveLease()
	a.refuse(spec, sdk.CodeConflict, "destroyed")
	a.Behave(ec2test.Behavior{VisibleAfter: time.Hour})
	a.moveLease()
	a.refuse(spec, sdk.CodeConflict, "terminated")
}

// A second machine of the driver is terminated. A copy that a user has made with all its tags stays.
func TestI4DuplicatesAreTerminated(t *testing.T) {
	a := newAccount(t, nil)
	for range 3 {
		a.Behave(ec2test.Behavior{IgnoreTokens: true, VisibleAfter: time.Hour, LoseLaunches: 1})
		a.refuse(a.spec("web-1", nil), sdk.CodeUnavailable, "InternalError")
		a.moveLease()
	}
	all := a.Machines()
	a.Change("web-1", func(m *ec2test.Machine) {
		if m.ID == all[2].ID {
			m.Token = "restored-from-a-backup"
		}
	})
	a.Behave(ec2test.Behavior{})
	a.wantError(a.driver.Watch(t.Context(), func(sdk.Instance) error { return errEnough }), sdk.CodeInternal, "enough")
	a.await("the end of the duplicate", func() bool { return len(a.Machines()) < 3 })
	if left := a.Machines(); a.Calls("TerminateInstances") != 1 || left[0].ID != all[0].ID || left[1].ID != all[2].ID {
		t.Errorf("these are left: %+v", left)
	}
}

func TestI4ReplacedTokensLeaveNoMachine(t *testing.T) {
	a := newAccount(t, nil)
	a.Behave(ec2test.Behavior{Token: "ABCDE"})
	a.refuse(a.spec("web-1", nil), sdk.CodeUnsupported, "client tokens")
	a.await("the end of the machine", func() bool { return len(a.Machines()) == 0 })
}

func TestStaleAnswersLoseNoMachine(t *testing.T) {
	a := newAccount(t, nil)
	spec := a.spec("web-1", nil)
	a.create(spec)
	a.Behave(ec2test.Behavior{StaleEvery: 2, IgnoreTokens: true})
	a.Change(spec.ID, func(m *ec2test.Machine) { m.State = "pending" })
	for range 4 {
		if i := a.inspect(spec.ID); i.State != sdk.StateRunning {
			t.Fatalf("it is %s", i.State)
		}
	}
	a.Behave(ec2test.Behavior{StaleEvery: 1, IgnoreTokens: true})
	a.create(spec)
	a.wantMachines(1)
}

func TestSpreadWithThrottlingAndPages(t *testing.T) {
	a := newAccount(t, attributes{"subnets": []string{ec2test.SubnetA, ec2test.SubnetA2, ec2test.SubnetB}})
	a.Behave(ec2test.Behavior{ThrottleEach: 4, PageSize: 2, VisibleAfter: 200 * time.Millisecond})
	var group sync.WaitGroup
	specs := make([]sdk.InstanceSpec, 12)
	for n := range specs {
		specs[n] = a.spec(fmt.Sprint("web-", n), nil)
	}
	for _, spec := range specs {
		group.Go(func() {
			var err error
			for range 10 { // like the daemon
				if _, err = a.driver.Create(t.Context(), spec); err == nil {
					return
				}
			}
			t.Error(err)
		})
	}
	group.Wait()
	got := map[string]int{}
	for _, m := range a.Machines() {
		got[m.Subnet]++
	}
	if !maps.Equal(got, map[string]int{ec2test.SubnetA: 3, ec2test.SubnetA2: 3, ec2test.SubnetB: 6}) {
		t.Errorf("machines by subnet: %v", got)
	}
	a.moveLease()
	if all, err := a.driver.List(t.Context(), "c1"); err != nil || len(all) != len(specs) {
		t.Errorf("another node lists %d, %v", len(all), err)
	}
}

func TestCapacity(t *testing.T) {
	a := newAccount(t, nil)
	a.Behave(ec2test.Behavior{Full: []string{ec2test.ZoneA, "t3.micro", "spot"}})
	types := []string{"t3.micro", "t3a.micro"}
	a.refuse(a.spec("web-1", attributes{"instance_types": types, "market": "spot"}), sdk.CodeUnavailable,
		"InsufficientInstanceCapacity")
	if calls := a.Calls("RunInstances"); calls != 4 {
		t.Errorf("%d launches for two types in two zones", calls)
	}
	m := a.create(a.spec("web-1", attributes{"instance_types": types, "market": "spot_first"}))
	if m.Zone != ec2test.ZoneB || m.Type != "t3a.micro" || m.Lifecycle != "" {
		t.Errorf("%+v", m)
	}
}

func TestSpotNotice(t *testing.T) {
	a := newAccount(t, nil)
	first := a.create(a.spec("web-1", attributes{"market": "spot"}))
	a.wantError(a.driver.Watch(t.Context(), func(i sdk.Instance) error {
		a.Change(i.ID, func(m *ec2test.Machine) { m.Noticed = time.Now() })
		if len(i.Drift.Changes) == 0 {
			return nil
		}
		return fmt.Errorf("%s, urgent %v: %s", i.State, i.Drift.Urgent, i.Drift.Changes[0])
	}), sdk.CodeInternal, "running, urgent true: EC2 has announced the end")
	for _, id := range []string{"web-2", "web-3"} {
		if m := a.create(a.spec(id, attributes{"market": "spot"})); m.Zone == first.Zone {
			t.Errorf("%s uses the capacity that EC2 reclaims", id)
		}
	}
	a.Change("web-1", func(m *ec2test.Machine) { m.Terminate("Server.SpotInstanceTermination") })
	a.await("its end", func() bool { return len(a.Machines()) == 2 })
	if exit := a.awaitExit("web-1"); !strings.Contains(exit.Message, "SpotInstanceTermination") {
		t.Errorf("%+v", exit)
	}
	must(t, a.driver.Destroy(t.Context(), "web-1", 0))
	_, err := a.driver.Inspect(t.Context(), "web-1")
	a.wantError(err, sdk.CodeNotFound, "web-1")
}

func TestMissingPermissions(t *testing.T) {
	a := newAccount(t, nil)
	a.create(a.spec("web-1", attributes{"market": "spot"}))
	a.Behave(ec2test.Behavior{Denied: []string{"RunInstances", "DescribeSpotInstanceRequests"}})
	a.refuse(a.spec("web-2", nil), sdk.CodeInvalidConfig, "ec2:RunInstances: UnauthorizedOperation")
	a.wantError(a.driver.Probe(t.Context(), func(h sdk.Health) error {
		return fmt.Errorf("%v, %s", h.Healthy, h.Attributes["spot notices"])
	}),
		sdk.CodeInternal, "true, ec2:DescribeSpotInstanceRequests")
	a.Change("web-1", func(m *ec2test.Machine) { m.Protected = true })
	a.wantError(a.driver.Destroy(t.Context(), "web-1", 0), sdk.CodeConflict, "disableApiTermination")
}

func TestBadWorkloads(t *testing.T) {
	a := newAccount(t, attributes{"address": "public", "visible_within": "0s"})
	for want, workload := range map[string]attributes{
		"instance_types: the machine needs a type":   {"instance_types": []string{}},
		"instance_types: ec2:DescribeInstanceTypes":  {"instance_types": []string{"t3.micro", "t3.mikro"}},
		"instance_types: t4g.micro cannot run":       {"instance_types": []string{"t4g.micro"}},
		"subnets: ec2:DescribeSubnets":               {"subnets": []string{"subnet-0000000f"}},
		`security_groups: "default" is not a valid`:  {"security_groups": []string{"default"}},
		"key_name: ec2:RunInstances":                 {"key_name": "missing"},
		`market: "Spot" is not valid`:                {"market": "Spot"},
		`tags: "instar:cluster" is not a valid name`: {"tags": attributes{"instar:cluster": "c2"}},
		"disk_gib:":                 {"disk_gib": 1.5},
		"command[0]: ${port.admin}": {"command": []string{"${port.admin}"}},
		`volumes: "data" is not a valid mount point`: {"volumes": attributes{"data": ec2test.Volume}},
		"one of the subnets must be in the same zone": {
			"volumes": attributes{"/data": ec2test.Volume}, "subnets": []string{ec2test.SubnetA},
		},
	} {
		a.refuse(a.spec("web-1", workload), sdk.CodeInvalidConfig, want)
		if !strings.Contains(want, "RunInstances") {
			a.wantError(a.driver.CheckWorkload(t.Context(), a.spec("", workload)), sdk.CodeInvalidConfig, want)
		}
	}
	a.wantMachines(0)
	a.refuse(a.spec("web-1", attributes{"subnets": []string{ec2test.SubnetA2}}), sdk.CodeInvalidConfig,
		"get no public address")
	a.await("the end of the unreachable machine", func() bool { return len(a.Machines()) == 0 })
}

func TestDrift(t *testing.T) {
	a := newAccount(t, attributes{"security_groups": []string{"sg-00000001", "sg-00000002"}})
	a.create(a.spec("web-1", attributes{"instance_profile": "web"}))
	for want, change := range []func(*ec2test.Machine){
		func(m *ec2test.Machine) { m.Tags = append(m.Tags, ec2test.Tag{Key: "cost-center", Value: "7"}) },
		func(m *ec2test.Machine) { m.Groups = m.Groups[:1] },
		func(m *ec2test.Machine) { m.Profile += "-admin" },
	} {
		a.Change("web-1", change)
		a.moveLease()
		if got := a.inspect("web-1").Drift.Changes; len(got) != want {
			t.Errorf("%q, want %d changes", got, want)
		}
	}
}
