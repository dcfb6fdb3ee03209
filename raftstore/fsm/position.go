package fsm

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
)

// The versions of the file's format. A machine refuses any other.
const (
	// Format is that of a new file.
	Format = 1
	// FormatPacked is that of a file since its first block or hole.
	FormatPacked = 2
)

func formatOf(tx *bolt.Tx) uint32 {
	if tx.Bucket(bucketBlocks) != nil {
		return FormatPacked
	}
	return Format
}

// raiseFormat changes the file to FormatPacked, so that an older version refuses it instead of calling it damaged.
func raiseFormat(tx *bolt.Tx) error {
	if formatOf(tx) == FormatPacked {
		return nil
	}
	position, err := readPosition(tx)
	if err != nil {
		return err
	}
	if _, err := tx.CreateBucket(bucketBlocks); err != nil {
		return err
	}
	return tx.Bucket(bucketState).Put(keyPosition, position.encode(FormatPacked))
}

// DefaultWindow is the number of records for which a request id is remembered.
const DefaultWindow = 1 << 17

// Position is the position of the machine, in Raft's log and in its own.
type Position struct {
	RaftIndex   uint64 // latest applied entry
	RaftTerm    uint64
	ConfigIndex uint64 // of the entry with the configuration
	Installed   uint64 // Raft index at which a restore replaced the file; 0: never
	Seq         uint64 // newest record
	Time        int64  // of that record, in nanoseconds since 1970
	Objects     uint64 // that exist
	Window      uint64 // number of records for which request ids are remembered
	Root        core.Hash
}

const positionSize = 4 + 8*8 + hashSize

// remembers reports whether the request id of a record is still known.
func (p *Position) remembers(seq uint64) bool { return seq+p.Window > p.Seq }

func (p *Position) encode(format uint32) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, positionSize+4), format)
	for _, n := range []uint64{
		p.RaftIndex, p.RaftTerm, p.ConfigIndex, p.Installed, p.Seq, uint64(p.Time), p.Objects, p.Window,
	} {
		// two's complement, back in decode
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return seal(append(b, p.Root[:]...))
}

func decodePosition(sealed []byte) (Position, error) {
	b, ok := unseal(sealed)
	if !ok || len(b) < 4 {
		return Position{}, damaged("bucket state: the position's checksum is wrong")
	}
	if format := binary.BigEndian.Uint32(b); format != Format && format != FormatPacked {
		return Position{}, core.Errorf(core.CodeUnsupported, "the state is in format %d, this instard reads format %d",
			format, FormatPacked).
			WithHint("run the version of instard that wrote it, or a newer one")
	}
	if len(b) != positionSize {
		return Position{}, damaged("bucket state: the position has %d bytes, not %d", len(b), positionSize)
	}
	var n [8]uint64
	for i := range n {
		n[i] = binary.BigEndian.Uint64(b[4+8*i:])
	}
	return Position{
		RaftIndex: n[0], RaftTerm: n[1], ConfigIndex: n[2], Installed: n[3], Seq: n[4],
		Time: int64(n[5]), Objects: n[6], Window: n[7], Root: core.Hash(b[positionSize-hashSize:]), // see encode
	}, nil
}

func readPosition(tx *bolt.Tx) (Position, error) {
	return decodePosition(tx.Bucket(bucketState).Get(keyPosition))
}

// Identity identifies the log of the machine. The first entry of the cluster sets it.
type Identity struct {
	Cluster    string `json:"cluster"` // name
	ID         string `json:"id"`      // random, made once
	Generation uint64 `json:"generation"`
	// Branch is random, and new whenever a log continues on another machine. Two restores of one snapshot have the same
	// generation, but must not have the same origin.
	Branch string `json:"branch,omitempty"`
}

// Origin returns the name of the log in receipts and checkpoints; empty without an identity.
func (i Identity) Origin() string {
	if i.ID == "" {
		return ""
	}
	origin := fmt.Sprintf("%s/%s/%d", i.Cluster, i.ID, i.Generation)
	if i.Branch != "" {
		origin += "." + i.Branch
	}
	return origin
}

func readIdentity(tx *bolt.Tx) (Identity, error) {
	sealed := tx.Bucket(bucketState).Get(keyIdentity)
	if sealed == nil {
		return Identity{}, nil
	}
	data, ok := unseal(sealed)
	var identity Identity
	if !ok || json.Unmarshal(data, &identity) != nil {
		return Identity{}, damaged("bucket state: the identity's checksum is wrong")
	}
	return identity, nil
}

func writeIdentity(tx *bolt.Tx, identity Identity) error {
	data, err := json.Marshal(identity)
	if err != nil {
		return err
	}
	return tx.Bucket(bucketState).Put(keyIdentity, seal(data))
}

func readConfiguration(tx *bolt.Tx) ([]byte, error) {
	sealed := tx.Bucket(bucketState).Get(keyConfiguration)
	if sealed == nil {
		return nil, nil
	}
	data, ok := unseal(sealed)
	if !ok {
		return nil, damaged("bucket state: the configuration's checksum is wrong")
	}
	return append([]byte(nil), data...), nil
}

// damaged returns an error for damaged content. open adds the file and a hint.
func damaged(format string, args ...any) *core.Error {
	return core.Errorf(core.CodeCorrupt, format, args...)
}
