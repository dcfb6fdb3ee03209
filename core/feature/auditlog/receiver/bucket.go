package receiver

import (
	"bytes"
	"context"
	"time"

	"github.com/instarhq/instar/core/platform/bucket"
)

// files writes a file for each delivery: records as JSON lines, a tree head as it is.
type files struct {
	address string
	retain  time.Duration
}

// Send implements Receiver.
func (b *files) Send(ctx context.Context, d *Delivery) error {
	place, err := bucket.Open(ctx, b.address, bucket.Patience)
	if err != nil {
		return err
	}
	defer func() { _ = place.Close() }() // nothing is buffered in it
	var until time.Time
	if b.retain > 0 {
		until = time.Now().Add(b.retain)
	}
	if d.TreeHead != "" {
		return place.PutRetained(ctx, d.Name+".checkpoint", "text/plain; charset=utf-8", []byte(d.TreeHead), until)
	}
	var lines bytes.Buffer
	for i := range d.Records {
		lines.Write(encode(&d.Records[i]))
		lines.WriteByte('\n')
	}
	return place.PutRetained(ctx, d.Name+".jsonl", "application/x-ndjson", lines.Bytes(), until)
}
