package front

import (
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
)

// replyOf returns what the head of a final answer gives the client.
func replyOf(res *http1.Response) route.Reply {
	if isFailure(res) {
		return route.Failed
	}
	return route.ReplyOf(res.Status)
}

// beginStream counts an answer whose body has not arrived with its head. It may be called for each part of the body.
func (x *exchange) beginStream() {
	if !x.isStream {
		x.isStream = true
		x.flight.BeginReply(x.reply)
	}
}

// noteClientLeft records when the client has left. That decides the reply unless the answer has begun.
func (x *exchange) noteClientLeft(at time.Time) {
	if x.reply == route.NoReply && at.Sub(x.began) >= sdk.AbandonAfter {
		x.reply = route.Abandoned
	}
}
