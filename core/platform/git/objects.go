package git

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

// Limits for the objects of one commit, in bytes without compression.
const (
	maxObjectBytes   = 4 << 20   // a larger object is skipped
	maxKeptBytes     = 128 << 20 // in memory
	maxReceivedBytes = 2 << 30   // with the skipped objects
	objectOverhead   = 256       // the memory of an empty object
)

// ErrTooLarge means that a commit exceeds the limits. Repeating the fetch cannot help.
var ErrTooLarge = fmt.Errorf(
	"the commit is too large (limits: %d MiB in memory, %d GiB to download): enable uploadpack.allowFilter and "+
		"uploadpack.allowAnySHA1InWant on the server, or move the declarations to a smaller repository", maxKeptBytes>>20,
	maxReceivedBytes>>30)

// rawObject is a commit, a tree or a blob.
type rawObject struct {
	kind plumbing.ObjectType
	data []byte
}

// objects keeps fetched objects in memory. Unlike the storages of go-git, it checks sizes before it inflates or patches
// an object.
type objects struct {
	byID           map[plumbing.Hash]*rawObject
	kept, received int64
}

// readPack adds the objects of a packfile. It computes their ids, so a damaged object is a missing one.
func (o *objects) readPack(pack io.Reader) error {
	scanner := packfile.NewScanner(pack)
	_, count, err := scanner.Header()
	if err != nil {
		return err
	}
	o.kept += int64(count) * objectOverhead
	if o.kept > maxKeptBytes {
		return ErrTooLarge
	}
	byOffset := map[int64]*rawObject{}
	for range count {
		header, err := scanner.NextObjectHeader()
		if err != nil {
			return err
		}
		object, err := o.readObject(scanner, header, byOffset)
		if err != nil {
			return err
		}
		if object == nil {
			continue
		}
		o.kept += int64(len(object.data))
		if o.kept > maxKeptBytes {
			return ErrTooLarge
		}
		byOffset[header.Offset], o.byID[plumbing.ComputeHash(object.kind, object.data)] = object, object
	}
	_, err = scanner.Checksum()
	return err
}

// readObject returns nil for an object that is too large, or that is a delta of such an object.
func (o *objects) readObject(
	scanner *packfile.Scanner, header *packfile.ObjectHeader, byOffset map[int64]*rawObject,
) (*rawObject, error) {
	if header.Length < 0 || header.Length > maxReceivedBytes-o.received {
		return nil, ErrTooLarge
	}
	o.received += header.Length
	if header.Length > maxObjectBytes {
		_, _, err := scanner.NextObject(io.Discard)
		return nil, err
	}
	content := bytes.NewBuffer(make([]byte, 0, header.Length))
	if _, _, err := scanner.NextObject(content); err != nil {
		return nil, err
	}
	switch {
	case int64(content.Len()) != header.Length:
		return nil, io.ErrUnexpectedEOF
	case header.Type == plumbing.OFSDeltaObject:
		return patch(byOffset[header.OffsetReference], content.Bytes())
	case header.Type == plumbing.REFDeltaObject:
		return patch(o.byID[header.Reference], content.Bytes())
	}
	return &rawObject{header.Type, content.Bytes()}, nil
}

// patch applies a delta, which begins with the sizes of its base and of its result.
func patch(base *rawObject, delta []byte) (*rawObject, error) {
	_, first := binary.Uvarint(delta)
	size, second := binary.Uvarint(delta[max(first, 0):])
	if first <= 0 || second <= 0 {
		return nil, packfile.ErrInvalidDelta
	}
	if base == nil || size > maxObjectBytes {
		return nil, nil
	}
	data, err := packfile.PatchDelta(base.data, delta)
	return &rawObject{base.kind, data}, err
}

// decode passes an object to a decoder of go-git.
func (o *objects) decode(id plumbing.Hash, decoder func(plumbing.EncodedObject) error) error {
	object := o.byID[id]
	if object == nil {
		return fmt.Errorf("object %s is missing, or has more than %d MiB", id, maxObjectBytes>>20)
	}
	encoded := &plumbing.MemoryObject{}
	encoded.SetType(object.kind)
	if _, err := encoded.Write(object.data); err != nil {
		return err
	}
	return decoder(encoded)
}
