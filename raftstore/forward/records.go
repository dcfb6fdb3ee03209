package forward

import (
	"context"
	"encoding/binary"

	"github.com/instarhq/instar/core"
)

// RecordHandler is a Handler that gives records to a node whose own are damaged.
type RecordHandler interface {
	// Records returns the bytes of record first, and of some of the following ones up to last. Together they are not
	// larger than a transaction may be.
	Records(ctx context.Context, first, last uint64) ([][]byte, error)
}

// Records requests records from a peer, see RecordHandler. An older peer answers with CodeUnsupported.
func (c *Client) Records(ctx context.Context, of Peer, first, last uint64) (records [][]byte, err error) {
	f, err := c.call(ctx, of, kindRecords, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, first), last))
	if err != nil {
		return nil, err
	}
	if f.kind != kindRaw {
		return nil, asError(of, f)
	}

	for rest := f.payload; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return nil, core.Errorf(core.CodeInvalid, "the records from node %q are cut off", of.Node)
		}
		records, rest = append(records, rest[n:][:size]), rest[n:][size:]
	}
	return records, nil
}

func (s *session) records(ctx context.Context, request []byte) (payload []byte, err error) {
	handler, ok := s.server.Handler.(RecordHandler)
	if !ok || len(request) != 16 {
		return nil, core.Errorf(core.CodeUnsupported, "this node does not answer this request for records")
	}

	records, err := handler.Records(ctx, binary.BigEndian.Uint64(request), binary.BigEndian.Uint64(request[8:]))
	for _, raw := range records {
		payload = append(binary.AppendUvarint(payload, uint64(len(raw))), raw...)
	}
	return payload, err
}
