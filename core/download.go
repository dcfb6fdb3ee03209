package core

// KindDownload is the kind of Download. There is one object, DownloadObject. Since LevelLasting.
const KindDownload Kind = "download"

// DownloadObject is the id of the newest Download. The earlier ones are in the log.
const DownloadObject = "newest"

// Download says that a node has begun to hand out data. The Meta of its record says to whom, and when.
type Download struct {
	Format int    `json:"format"`
	Data   string `json:"data"` // in words: "volumes/db/data of backup b-17"
	Node   string `json:"node"`
	From   string `json:"from,omitempty"` // the client's address; empty at the node's socket
}
