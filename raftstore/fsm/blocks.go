package fsm

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	bolt "go.etcd.io/bbolt"
)

// A block has the records of one complete span, compressed:
//
//	number of the span (8), size when unpacked (4), a zstd frame, CRC-32C of all that (4)
//
// The frame has each record after its length (uvarint).
const (
	blockHeaderBytes = 8 + 4
	// maxBlockBytes limits what a block may unpack to. A span with more stays unpacked.
	maxBlockBytes = 64 << 20
	// cachedBlockBytes limits the unpacked blocks in memory. The latest one stays, whatever its size is.
	cachedBlockBytes = 4 << 20
)

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxBlockBytes), zstd.WithDecodeAllCapLimit(true))
})

func newEncoder() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false))
}

// encodeBlock returns the block for the records of a span; nil if they are too large.
func encodeBlock(encoder *zstd.Encoder, number uint64, records [][]byte) []byte {
	size := 0
	for _, raw := range records {
		size += len(raw) + GroupOverhead
	}
	if size > maxBlockBytes {
		return nil
	}

	plain := EncodeGroup(records)[1:] // without the type of the command
	header := binary.BigEndian.AppendUint32(seqKey(number), uint32(len(plain)))
	return seal(encoder.EncodeAll(plain, header))
}

// decodeBlock returns the records of a block. They are parts of buffer, which it enlarges if necessary.
func decodeBlock(number uint64, sealed []byte, buffer *[]byte) ([][]byte, error) {
	data, ok := unseal(sealed)
	if !ok || len(data) < blockHeaderBytes || binary.BigEndian.Uint64(data) != number {
		return nil, damaged("the checksum of block %d is wrong", number)
	}
	size := binary.BigEndian.Uint32(data[8:])
	if size > maxBlockBytes {
		return nil, damaged("block %d would unpack to %d bytes, at most %d are allowed", number, size, maxBlockBytes)
	}

	zstdDecoder, err := decoder()
	if err != nil {
		return nil, err
	}
	// The decoder stops at the capacity. With some spare bytes, it can copy in larger steps.
	room := int(size) + 64
	*buffer = slices.Grow((*buffer)[:0], room)
	plain, err := zstdDecoder.DecodeAll(data[blockHeaderBytes:], (*buffer)[:0:room])
	if err != nil || len(plain) != int(size) {
		return nil, damaged("block %d does not unpack to %d bytes", number, size)
	}

	records := make([][]byte, 0, spanRecords)
	err = decodeGroup(plain, func(raw []byte) error {
		if len(records) == spanRecords {
			return damaged("too many records")
		}
		records = append(records, raw)
		return nil
	})
	if err != nil || len(records) != spanRecords {
		return nil, damaged("block %d does not have %d records", number, spanRecords)
	}
	return records, nil
}

// blockKey has a checksum, so that a damaged key cannot make another span seem packed.
func blockKey(number uint64) []byte { return seal(seqKey(number)) }

// storedBlock returns the block of a span; false: the span is not packed.
func storedBlock(tx *bolt.Tx, number uint64) ([]byte, bool) {
	blocks := tx.Bucket(bucketBlocks)
	if blocks == nil {
		return nil, false
	}
	own := blocks.Bucket(blockKey(number))
	if own == nil {
		return nil, false
	}
	return own.Get(keyBlock), true
}

// putBlock stores a block in a bucket of its own. In a shared one, bbolt would write its neighbours again.
func putBlock(tx *bolt.Tx, number uint64, sealed []byte) error {
	if err := raiseFormat(tx); err != nil {
		return err
	}
	own, err := tx.Bucket(bucketBlocks).CreateBucketIfNotExists(blockKey(number))
	if err != nil {
		return err
	}
	return own.Put(keyBlock, sealed)
}

// block is an unpacked block. It computes what packing has removed from the indexes when that is first needed.
type block struct {
	number  uint64
	bytes   int
	records [][]byte
	nodes   func() [][]byte // as in bucket tree, up to spanLevel
	effects func() (*effects, error)
}

func openBlock(number uint64, sealed []byte) (*block, error) {
	var buffer []byte
	records, err := decodeBlock(number, sealed, &buffer)
	if err != nil {
		return nil, err
	}

	b := &block{number: number, bytes: cap(buffer), records: records}
	b.nodes = sync.OnceValue(func() [][]byte {
		_, nodes := hashRecords(records)
		return nodes
	})
	b.effects = sync.OnceValues(func() (*effects, error) { return effectsOf(rangeOf(number).First, records) })
	return b, nil
}

// blockCache has the blocks of one file that were read last, because searches read record by record.
type blockCache struct {
	mu     sync.Mutex
	recent []*block // the latest first
}

func (c *blockCache) get(number uint64) *block {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, b := range c.recent {
		if b.number == number {
			copy(c.recent[1:], c.recent[:i])
			c.recent[0] = b
			return b
		}
	}
	return nil
}

func (c *blockCache) add(b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept, total := []*block{b}, b.bytes
	for _, old := range c.recent {
		total += old.bytes
		if total <= cachedBlockBytes {
			kept = append(kept, old)
		}
	}
	c.recent = kept
}

// block returns the block with record seq, or an error that names the unreadable records.
func (v *view) block(seq uint64) (*block, error) {
	number := spanOf(seq)
	if b := v.blocks.get(number); b != nil {
		return b, nil
	}

	sealed, isPacked := storedBlock(v.tx, number)
	if !isPacked {
		return nil, v.unreadable(Range{seq, seq})
	}
	b, err := openBlock(number, sealed)
	if err != nil {
		return nil, v.unreadable(rangeOf(number))
	}
	v.blocks.add(b)
	return b, nil
}
