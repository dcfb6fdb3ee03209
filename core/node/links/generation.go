package links

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// rulesGeneration returns a number that the kernel changes with each change of any table; 0: it is unknown. That costs
// far less than a run of nft.
func rulesGeneration() (generation uint32) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return 0
	}
	defer func() { _ = unix.Close(socket) }() // it has only asked

	const question = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN
	err = askNetfilter(socket, question, unix.NLM_F_ACK, "", func(answer []byte) {
		if id := attribute(answer, unix.NFTA_GEN_ID); len(id) == 4 {
			generation = binary.BigEndian.Uint32(id)
		}
	})
	if err != nil {
		return 0
	}
	return generation
}
