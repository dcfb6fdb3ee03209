package planning

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestPlanNamesWhatOnlyTheImageDeclares(t *testing.T) {
	volume, port := core.Image{Volumes: []string{"/db/data"}}, core.Image{TCPPorts: []int{80}}
	config := func(text string) core.Spec { return core.Spec{Compute: core.Compute{Config: []byte(text)}} }
	single := config(`{"publish": ["8080:80"]}`)
	single.Rollout.Strategy = core.StrategyRecreate
	for name, test := range map[string]struct {
		image core.Image
		spec  core.Spec
		want  string
	}{
		"no volume":      {volume, core.Spec{}, "VOLUME /db/data"},
		"a volume above": {volume, core.Spec{Volumes: []core.VolumeSpec{{Path: "/db"}}}, "VOLUME /db/data"},
		"a volume":       {volume, core.Spec{Volumes: []core.VolumeSpec{{Path: "db/data"}}}, ""},
		"tmpfs":          {volume, config(`{"tmpfs": {"/db/data": ""}}`), ""},
		"of the node":    {volume, config(`{"node_files": ["/srv:/db/data:ro"]}`), ""},
		"another port":   {port, config(`{"publish": ["80:8080"]}`), "EXPOSE 80"},
		"published":      {port, single, ""},
		"overlapping":    {port, config(`{"publish": ["8080:80"]}`), `"single"`},
		"a port":         {port, core.Spec{Ports: []core.Port{{Number: 80}}}, ""},
		"unreadable":     {core.Image{Unknown: "no answer"}, core.Spec{}, "no answer"},
	} {
		got := strings.Join(WarnOfImage(&core.ServicePlan{Action: core.ActionCreate, Image: &test.image}, &test.spec), "")
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: the plan warns %q, want %q", name, got, test.want)
		}
	}
}
