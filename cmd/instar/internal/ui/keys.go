package ui

// Keys with a meaning for a terminal.
const (
	ctrlD = 0x04 // passes the line to the program; at the beginning of a line, it ends the input
	ctrlQ = 0x11 // resumes the output
	ctrlS = 0x13 // stops the output
	ctrlV = 0x16 // the next key has no meaning
)

// maxLine is below Linux's limit for a line of a terminal, beyond which it drops characters.
const maxLine = 2048

// FileKeys converts a file to keys, so that a program reads exactly its bytes from the terminal of a session.
type FileKeys struct{ pending int }

// Encode returns the keys for the next part of the file.
func (k *FileKeys) Encode(data []byte) (keys []byte) {
	for _, b := range data {
		if k.pending == maxLine {
			keys, k.pending = append(keys, ctrlD), 0
		}
		if b < ' ' && b != '\n' && b != '\t' || b == 0x7f {
			keys = append(keys, ctrlV)
		}
		keys = append(keys, b)
		k.pending++
		switch b {
		case '\n':
			k.pending = 0
		case ctrlS: // a terminal with a full buffer reacts to it even after ctrlV
			keys = append(keys, ctrlQ)
		}
	}
	return keys
}

// End returns the keys for the end of the file.
func (k *FileKeys) End() []byte {
	if k.pending > 0 {
		return []byte{ctrlD, ctrlD}
	}
	return []byte{ctrlD}
}
