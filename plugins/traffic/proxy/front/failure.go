package front

import (
	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
)

// hasFailed reports whether the complete answer counts as an error of the endpoint.
func (x *exchange) hasFailed() bool {
	return x.reply == route.Failed || hasGRPCError(x.up.Body.Trailer)
}

// isFailure reports whether the head of an answer says that the endpoint has failed. A gRPC call that fails before its
// first message has the status in the head, and others have it in the trailer.
func isFailure(res *http1.Response) bool { return res.Status >= 500 || hasGRPCError(res.Fields) }

// hasGRPCError reports whether the fields have a gRPC status that blames the server. Other statuses, such as NOT_FOUND,
// correspond to 4xx.
func hasGRPCError(fields []http1.Field) bool {
	const name = "grpc-status"
	for i := range fields {
		if f := &fields[i]; len(f.Name) == len(name) && http1.EqualFold(f.Name, name) {
			switch string(f.Value) {
			case "2", "4", "12", "13", "14", "15": // UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS
				return true
			}
		}
	}
	return false
}
