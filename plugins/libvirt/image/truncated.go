package image

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
)

// Fields of a qcow2 file that lead to its clusters.
const (
	qcowClusterBits = 20 // in the header
	qcowL1Entries   = 36
	qcowL1Offset    = 40

	qcowExtendedL2 = 1 << 4 // a feature: entries of L2 tables have 16 bytes

	qcowOffsetMask = 1<<56 - 1<<9 // in an entry of a table
	qcowCompressed = 1 << 62

	qcowMaxL1Entries = 4 << 20 // QEMU's limit
)

var errTruncated = invalid("the disk is damaged or incomplete: its tables point beyond the end of the file")

// checkComplete refuses a qcow2 file whose download or copy was interrupted. QEMU would boot it, and read zeros in
// place of the missing clusters. qemu-img check finds that, too, but must not parse an image as root.
func checkComplete(path string) error {
	head, size, err := readHead(path)
	if err != nil {
		return err
	}
	be := binary.BigEndian
	bits, entries, entrySize := be.Uint32(head[qcowClusterBits:]), be.Uint32(head[qcowL1Entries:]), 8
	if bits < 9 || bits > 21 || entries > qcowMaxL1Entries {
		return invalid("the disk is damaged: it has an invalid qcow2 header")
	}
	if be.Uint32(head[qcowVersion:]) >= 3 && be.Uint64(head[qcowFeatures:])&qcowExtendedL2 != 0 {
		entrySize = 16
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // read only
	l1, l2 := make([]byte, 8*entries), make([]byte, 1<<bits)
	if err := readTable(file, l1, be.Uint64(head[qcowL1Offset:])); err != nil {
		return err
	}
	for room := size; len(l1) > 0; l1 = l1[8:] {
		if be.Uint64(l1)&qcowOffsetMask == 0 {
			continue
		}
		room -= int64(len(l2))
		if room < 0 { // also limits the work if many entries name one table
			return errTruncated
		}
		if err := readTable(file, l2, be.Uint64(l1)); err != nil {
			return err
		}
		for n := 0; n < len(l2); n += entrySize {
			if clusterOffset(be.Uint64(l2[n:]), bits) >= uint64(size) { // the last cluster may be short
				return errTruncated
			}
		}
	}
	return nil
}

func readTable(file *os.File, table []byte, entry uint64) error {
	_, err := file.ReadAt(table, int64(entry&qcowOffsetMask))
	if errors.Is(err, io.EOF) {
		return errTruncated
	}
	return err
}

// clusterOffset returns where the data of an L2 entry begins. The entry of a compressed cluster also has its length.
func clusterOffset(entry uint64, clusterBits uint32) uint64 {
	if entry&qcowCompressed != 0 {
		return entry & (1<<(70-clusterBits) - 1)
	}
	return entry & qcowOffsetMask
}
