package routes

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// route53Script runs in a network namespace that has only its loopback interface.
const route53Script = `ip link set lo up
export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_PAGER= NO_PROXY=127.0.0.1 PATH=$PWD:$PATH
printf '#!/bin/sh\nexec %[1]s --endpoint-url http://127.0.0.1:5005 "$@"' >aws; chmod +x aws
%[2]s -m moto.server -H 127.0.0.1 -p 5005 >moto.log 2>&1 &
trap "kill $!" EXIT
curl -s --noproxy '*' --retry 100 --retry-delay 1 --retry-connrefused -o /dev/null http://127.0.0.1:5005/moto-api/

create() { aws route53 create-hosted-zone --name $1 --caller-reference $1 --output text --query HostedZone.Id; }
create ample.com >/dev/null; create example.com >/dev/null; zone=$(create eu.example.com)
hook() {
  %[3]s $1 _acme-challenge.shop.eu.example.com. $2 >/dev/null
  aws route53 list-resource-record-sets --hosted-zone-id $zone --output text \
    --query "join(',', ResourceRecordSets[?Type == 'TXT'].ResourceRecords[].Value)"
}
hook present -one; hook present two; hook cleanup -one; hook cleanup two; hook cleanup two
%[3]s present _acme-challenge.example.org. one 2>&1 || true
`

func TestHookForRoute53(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	python := filepath.Join(filepath.Dir(harness.DevelopmentTool(t, "moto_server")), "python")
	hook := filepath.Join(harness.Built.Repository, "examples/route53/dns-hook")
	script := fmt.Sprintf(route53Script, need.Program(t, "/usr/bin/aws"), python, hook)

	got := harness.Execute(t, "env", "-C", t.TempDir(), "unshare", "--net", "sh", "-ec", script)
	want := `"-one"|"-one","two"|"two"|||no public zone of Route 53 has _acme-challenge.example.org.`
	got = strings.ReplaceAll(strings.TrimSpace(got), "\n", "|")
	if got != want {
		t.Errorf("the zone has, step by step:\n%s\nwant:\n%s", got, want)
	}
}
