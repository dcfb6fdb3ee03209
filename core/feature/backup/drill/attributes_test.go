package drill

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/process"
	"github.com/instarhq/instar/sdk"
)

// keptFields are those of core.Declared that a sandbox gets unchanged, and that need nothing from its machine.
const keptFields = `Name NoScale NoPatch StartWithout Upload
	Artifact.Source Artifact.Checksum Artifact.Digest Artifact.Parent Artifact.DerivedSource
	Ports.Name Ports.Number Ports.CalledAt Ports.Early Ports.HTTP Ports.Direct Ports.Prefer Routes.Prefer
	Resources.Memory Env Grace Single Metrics.Port Metrics.Path
	Mounts.Config Mounts.Digest Mounts.Path Mounts.Calls Mounts.ServiceValues Mounts.Values Mounts.Mode
	Health.Type Health.Port Health.Path Health.Status Health.Interval Health.Timeout Health.HealthyFor Health.Failures
	Health.Headers Health.AllowLoopback Health.KeepUnhealthy InOrder MayComplete LimitsOnly Volumes.Local
	Volumes.MustExist
	Routes.Name Routes.Protocol Routes.Host Routes.Path Routes.Port Routes.Config Routes.Link
	Routes.Filters.Allow Routes.Filters.RateLimit Routes.Filters.HTTPSPort Routes.Filters.Redirects
	Routes.Filters.BasicAuth Routes.Filters.StripPrefix Routes.Filters.RequestHeaders Routes.Filters.ResponseHeaders
	Routes.Filters.Compress Routes.Filters.Pages Routes.Filters.ProxyProtocol
	IgnoreErrors
	Rollout.ProgressDeadline Rollout.Smoke Rollout.MaxErrorRate Rollout.MaxSurge Rollout.MaxUnavailable Rollout.Hold
	Rollout.StartDeadline
	Volumes.Name Volumes.Path Volumes.ReadOnly Volumes.Shared Volumes.From Volumes.Snapshot Volumes.KeepSnapshots
	Volumes.SnapshotBy Tasks.Name Tasks.When Tasks.Timeout Tasks.Retries Tasks.On
	Secrets SecretMounts Calls Project Names ServiceValues AllowFrom DependsOn`

// remarkedFields have a value in JSON, and a part of the remark that it causes.
var remarkedFields = map[string][2]string{
	"Count":                      {`3`, "1 of 3 instances"},
	"Scale":                      {`{}`, "without automatic scaling"},
	"Patch":                      {`{}`, "without automatic patches"},
	"Compute.Target":             {`"fast"`, "without its target fast"},
	"Resources.CPU":              {`1500`, "cpu = 1.5"},
	"Constraints":                {`[{"attribute":"node.name","operator":"=","values":["n1"]}]`, "node.name = n1"},
	"Spread":                     {`[{}]`, "spread"},
	"EveryNode":                  {`true`, "not on every node"},
	"Health.Command":             {`["/opt/probe"]`, "the program /opt/probe"},
	"Ensemble.Name":              {`"pg"`, "the members of pg ran on one node"},
	"Ensemble.Size":              {`3`, "ran on one node"},
	"Ensemble.AllowTogether":     {`false`, "ran on one node"},
	"Ensemble.BackupFrom":        {`"standby"`, "ran on one node"},
	"Ensemble.Ready":             {`[{"command":["/opt/ready"]}]`, "the program /opt/ready"},
	"Ensemble.Primary":           {`[{"command":["/opt/role"]}]`, "the program /opt/role"},
	"Routes.Driver":              {`"haproxy"`, "haproxy is not tested"},
	"Routes.Target":              {`"edge"`, "without its target edge"},
	"Routes.Listen":              {`"192.0.2.7:80"`, "the address 192.0.2.7"},
	"Routes.TLS.Certificate":     {`"/etc/a.pem"`, "/etc/a.pem, which is in no backup"},
	"Routes.TLS.Key":             {`"/etc/a.key"`, "/etc/a.key, which is in no backup"},
	"Routes.TLS.ACME":            {`"ops@example.com"`, "self-signed"},
	"Routes.Filters.ForwardAuth": {`{}`, "forward_auth"},
	"Rollout.Strategy":           {`"canary"`, "canary steps"},
	"Rollout.Bake":               {`"1h"`, "its bake"},
	"Rollout.Analysis":           {`{}`, "analysis"},
	"Rollout.Approval":           {`{}`, "approval"},
	"Volumes.Source":             {`"engine:pg"`, "in place of engine:pg"},
	"Volumes.Copies":             {`2`, "without its copies"},
	"Tasks.Schedule":             {`"@daily"`, "schedule"},
	"Tasks.Command":              {`["./dump", "/srv/dumps"]`, "names /srv/dumps"},
}

// otherFields say why they need no remark of their own.
var otherFields = map[string]string{
	"Build":                "the client has built the artifact, which is then like any other upload",
	"Built":                "it only says where the artifact comes from",
	"Health.AllowClosed":   "a drill is stricter without it, and its failure names the port",
	"Compute.Driver":       "TestPlanNamesWhatItCannotTest",
	"Compute.Config":       "TestEachAttributeOfADriverHasItsTreatment",
	"Adopt":                "TestRehearsalOfAnAdoption in e2e/drills",
	"NodePool":             "a drill skips a pool, whose machines have no data",
	"KeepCount":            "the plan has turned it into Count",
	"Routes.Drain":         "it limits the wait for requests, and a sandbox has none in flight",
	"Rollout.KeepPrevious": "a rollback without warm instances proves more",
	"Rollout.Canary":       "only with Rollout.Strategy",
	"Rollout.Sticky":       "only with Rollout.Strategy",
	"Volumes.Failover":     "only with Volumes.Copies",
	"Volumes.CopyEvery":    "only with Volumes.Copies",
	"Volumes.MaxLoss":      "only with Volumes.Copies",
	"Tasks.Zone":           "only with Tasks.Schedule",
	"Tasks.Overlap":        "only with Tasks.Schedule",
}

// fieldsOf returns the paths of the fields of a type. It does not look into those that are listed as a whole.
func fieldsOf(t reflect.Type, path string, listed []string) (paths []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || slices.Contains(listed, path) {
		return []string{path}
	}

	for _, f := range reflect.VisibleFields(t) {
		below := strings.TrimPrefix(strings.TrimPrefix(path+"."+f.Name, "."), "Spec.")
		paths = append(paths, fieldsOf(f.Type, below, listed)...)
	}
	return paths
}

// fieldAt returns a field of a declaration, and creates the blocks around it.
func fieldAt(d *core.Declared, path string) reflect.Value {
	v := reflect.ValueOf(d).Elem()
	if !v.FieldByName(path).IsValid() {
		v = v.FieldByName("Spec")
	}

	for name := range strings.SplitSeq(path, ".") {
		if v.Kind() != reflect.Struct && v.IsNil() {
			fill(v)
		}
		if v.Kind() == reflect.Slice {
			v = v.Index(0)
		}
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

// fill gives a value other than zero.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Struct:
		fill(v.Field(0))
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"INSTAR_DRILL": "own"}))
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(time.Hour).Convert(v.Type()))
	}
}

func plainDeclaration() *core.Declared {
	return &core.Declared{Name: "db", Count: 1, Spec: core.Spec{
		Compute: core.Compute{Driver: "process"}, Routes: []core.RouteSpec{{Driver: "proxy", Listen: ":80"}},
		Volumes: []core.VolumeSpec{{Name: "data", Source: "/srv/db"}},
	}}
}

func TestEachAttributeHasItsTreatment(t *testing.T) {
	view := restored(t, nil).View()
	order := &Order{Drivers: bundled(t), Backup: core.Backup{Parts: []core.BackupPart{{Source: "/srv/db"}}}}
	tame := func(d *core.Declared) (*core.Declared, string) {
		tamed, s := order.Declare(view, *d, d.Count)
		tamed.Spec = Plan{}.TameSpec(order.Drivers, tamed.Spec, "")
		return &tamed, strings.Join(s.Notes, "; ")
	}

	listed := slices.AppendSeq(strings.Fields(keptFields), maps.Keys(remarkedFields))
	listed = slices.AppendSeq(listed, maps.Keys(otherFields))
	for _, path := range fieldsOf(reflect.TypeFor[core.Declared](), "", listed) {
		if !slices.Contains(listed, path) {
			t.Errorf("what does a drill do with %s? If it needs other nodes, the network, a person or a file of the "+
				"machine, handle it in spec.go or core/platform/unsaved. Then list it in this file", path)
		}
	}

	for _, path := range strings.Fields(keptFields) {
		d := plainDeclaration()
		fill(fieldAt(d, path))
		tamed, remarks := tame(d)
		got, want := fieldAt(tamed, path).Interface(), fieldAt(d, path).Interface()
		if !reflect.DeepEqual(got, want) || remarks != "" {
			t.Errorf("%s = %v is listed as kept, but becomes %v, with the remarks %q", path, want, got, remarks)
		}
	}

	for path, c := range remarkedFields {
		d := plainDeclaration()
		if err := json.Unmarshal([]byte(c[0]), fieldAt(d, path).Addr().Interface()); err != nil {
			t.Fatal(path, err)
		}
		_, remarks := tame(d)
		if !strings.Contains(remarks, c[1]) {
			t.Errorf("%s = %s has the remarks %q, want %q", path, c[0], remarks, c[1])
		}
	}
}

// bundled describes the bundled drivers that work in a sandbox.
func bundled(t *testing.T) (all Drivers) {
	for _, driver := range []sdk.Driver{process.New(), docker.New()} {
		own, err := driver.Describe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		d, err := description.Driver(own, sdk.ProtocolVersion)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, d)
	}
	return all
}

func TestEachAttributeOfADriverHasItsTreatment(t *testing.T) {
	for _, d := range bundled(t) {
		d.Name += "-of-a-vendor"
		for _, a := range d.Workload {
			spec := core.Spec{Compute: core.Compute{Driver: d.Name, Config: []byte(`{"` + a.Name + `":["x:y"]}`)}}
			why := Drivers{d}.WhyUntestable(&spec)
			var tamed tamer
			tamed.compute(&d, &spec, "")
			isThere, isNamed := attributesOf(&spec)[a.Name] != nil, strings.Contains(strings.Join(tamed.remarks, ""), a.Name)
			isGranted := slices.Equal(Grants(&d, &spec)[a.AllowedBy], []string{"x"})

			holds := map[sdk.SandboxUse]bool{
				sdk.SandboxKeep: isThere && isNamed == isGranted, sdk.SandboxDrop: !isThere && isNamed,
				sdk.SandboxPrivileged: strings.Contains(why, a.Name), sdk.SandboxHardware: strings.Contains(why, "devices"),
			}
			if !holds[sdk.SandboxUse(a.InSandbox)] {
				t.Errorf("what does a drill do with %s of %s? Say it with InSandbox in its schema. Now: %s, %q, %q",
					a.Name, d.Name, spec.Compute.Config, tamed.remarks, why)
			}
		}
	}
}

func TestADriverMustDeclareTheSandbox(t *testing.T) {
	d := bundled(t)[0]
	d.Capabilities = slices.DeleteFunc(d.Capabilities, func(c string) bool { return c == string(sdk.CapSandbox) })
	why := Drivers{d}.WhyUntestable(&plainDeclaration().Spec)
	if why != "a sandbox cannot run the driver process" {
		t.Errorf("got %q", why)
	}
}
