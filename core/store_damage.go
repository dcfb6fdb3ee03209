package core

// StoreDamage is what a check has found in the store of a node, or in a copy of it. It is zero for an intact one.
type StoreDamage struct {
	// Text says what is damaged; empty: nothing, apart from Holes.
	Text string `json:"text,omitempty"`
	// Severe means that more than history is damaged: current objects, or the structure of the file. Such a copy cannot
	// be restored.
	Severe bool `json:"severe,omitempty"`
	// Holes names the records whose loss an operator has accepted: "records 1 to 1024".
	Holes string `json:"holes,omitempty"`
}

// StoreRepair is the result of a check of one node's store, with repairs.
type StoreRepair struct {
	Node  string      `json:"node"`
	Found StoreDamage `json:"found"` // before the repairs
	Left  StoreDamage `json:"left"`  // after them
}

// HistoryContent is the BackupGap.What of a backup whose audit log has damaged records.
const HistoryContent = "history of the cluster"
