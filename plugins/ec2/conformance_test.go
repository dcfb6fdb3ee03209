package ec2_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/ec2"
	"github.com/instarhq/instar/plugins/ec2/ec2test"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// TestConformance runs the suite over gRPC, against a cloud that ignores client tokens and lists new machines late.
func TestConformance(t *testing.T) {
	for n, check := range sdktest.ComputeChecks(nil) {
		t.Run(check.Name, func(t *testing.T) {
			if check.Name == "resources/memory" {
				t.Skip("not run: systemd enforces the limit, and the machines of the stand-in have none")
			}
			a := newAccount(t, nil)
			sdktest.ComputeChecks(func(sdktest.T) sdktest.ComputeFixture { return a.fixture() })[n].Run(t)
		})
	}
}

func (a *account) fixture() sdktest.ComputeFixture {
	behave := func(down bool, delay time.Duration) {
		// The suite reads an environment of 100 KiB from the logs, which is more than a real console keeps.
		a.Behave(ec2test.Behavior{
			Down: down, Delay: delay, IgnoreTokens: true, VisibleAfter: 50 * time.Millisecond, PageSize: 2,
			ConsoleBytes: 1 << 20,
		})
	}
	behave(false, 0)
	restart := func(sdktest.T) sdk.Compute { a.restart(); return sdktest.ServeCompute(a, a.driver) }
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	return sdktest.ComputeFixture{
		Driver: sdktest.ServeCompute(a, a.driver), Configure: a.request, Ports: []sdk.Port{{Name: "http"}}, Mounts: true,
		Artifact: sdk.Artifact{Source: ec2test.AMI}, Gone: sdk.Artifact{Source: "ami-0000000f"},
		Config:   micro.with(shell("exec sleep 600")),
		Exits:    micro.with(shell("exit 3")),
		Talks:    micro.with(shell("for n in 1 2 3 4 5; do echo out $n; done; echo err 1 >&2; exec sleep 600")),
		Stubborn: micro.with(shell("trap '' TERM; echo stubborn; exec sleep 600")),
		Shows:    micro.with(shell(`printf '%s\n' "$CONFORMANCE"; cat conformance/data.txt 2>/dev/null; exec sleep 600`)),
		Shell:    micro.with(shell(`eval "$CONFORMANCE"`)),
		Fails:    micro.with(attributes{"key_name": "missing"}),
		Harness: sdktest.Harness{
			Stop: func(sdktest.T) { behave(true, 0) }, Start: func(sdktest.T) { behave(false, 0) },
			Slow: func(_ sdktest.T, delay time.Duration) { behave(false, delay) }, Rounds: rounds,
		},
		Reopen: restart, Crash: restart,
		Unconfigured: func(sdktest.T) sdk.Compute {
			must(a, a.driver.Close(a.Context()))
			a.driver = a.unconfigured()
			return a.driver
		},
		Other: func(sdktest.T) (sdk.Compute, sdk.ConfigureRequest) {
			request := a.request
			request.Cluster, request.StateDir = "c2", a.TempDir()
			return a.open(request), request
		},
		Holds: func(sdktest.T) (ids []string) {
			for _, m := range a.Machines() {
				if m.Tag("instar:cluster") == a.request.Cluster {
					ids = append(ids, m.ID)
				}
			}
			return ids
		},
		Change: func(_ sdktest.T, id string) { a.Change(id, func(m *ec2test.Machine) { m.Type = "t3a.micro" }) },
	}
}

func TestThePageHasEveryAttribute(t *testing.T) {
	page, err := os.ReadFile("../../docs/drivers/ec2.md")
	must(t, err)
	about, err := ec2.New().Describe(t.Context())
	must(t, err)
	for n, schema := range []sdk.Schema{about.Target, about.Workload} {
		table, _, _ := strings.Cut(strings.Split(string(page), "| attribute |")[n+1], "\n\n")
		rows := regexp.MustCompile("(?m)^\\| `(\\w+)` \\|").FindAllStringSubmatch(table, -1)
		if !slices.EqualFunc(rows, schema, func(row []string, a sdk.Attribute) bool { return row[1] == a.Name }) {
			t.Errorf("table %d differs from the schema:\n%s", n+1, table)
		}
	}
}
