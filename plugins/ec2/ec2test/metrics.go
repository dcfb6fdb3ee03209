package ec2test

import (
	"io"
	"net/http"
	"slices"

	"github.com/aws/smithy-go/encoding/cbor"
)

// The latest values that CloudWatch has for every machine.
const (
	CPUPercent = 25
	MemoryUsed = 200 << 20
)

func member(v cbor.Value, path ...string) cbor.Value {
	for _, name := range path {
		members, _ := v.(cbor.Map) // a nil map has no members
		v = members[name]
	}
	return v
}

// serveMetrics is GetMetricData of CloudWatch.
func serveMetrics(w http.ResponseWriter, r *http.Request, hasAgent bool) {
	var request cbor.Value
	body, err := io.ReadAll(r.Body)
	if err == nil {
		request, err = cbor.Decode(body)
	}
	queries, _ := member(request, "MetricDataQueries").(cbor.List)
	if err != nil || len(queries) == 0 || len(queries) > 500 {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	latest := map[cbor.Value]cbor.Float64{cbor.String("CPUUtilization"): CPUPercent, cbor.String("mem_used"): MemoryUsed}
	var results cbor.List
	for _, q := range queries {
		values := cbor.List{latest[member(q, "MetricStat", "Metric", "MetricName")], cbor.Float64(1)}
		if member(request, "ScanBy") == cbor.String("TimestampAscending") {
			slices.Reverse(values)
		}
		if !hasAgent && member(q, "MetricStat", "Metric", "Namespace") == cbor.String("CWAgent") {
			values = cbor.List{}
		}
		results = append(results, cbor.Map{"Id": member(q, "Id"), "Values": values})
	}
	w.Header().Set("Smithy-Protocol", "rpc-v2-cbor")
	_, _ = w.Write(cbor.Encode(cbor.Map{"MetricDataResults": results})) // fails only if the client has disconnected
}
