package replica

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

// packStream returns a stream of data whose writer ends with the given error.
func packStream(t *testing.T, data []byte, end error) []byte {
	t.Helper()
	var sent bytes.Buffer
	err := writeStream(&sent, func(w io.Writer) error {
		_, err := w.Write(data)
		return errors.Join(err, end)
	})
	if !errors.Is(err, end) {
		t.Fatalf("the writer has ended with %v, want %v", err, end)
	}
	return sent.Bytes()
}

func TestOnlyAWholeStreamIsNotBroken(t *testing.T) {
	data := bytes.Repeat([]byte("row"), streamBlock+1)
	whole := packStream(t, data, nil)
	s := readStream(bytes.NewReader(whole))
	got, err := io.ReadAll(s.unpacked)
	must(t, errors.Join(err, s.broken()))
	if !bytes.Equal(got, data) || len(whole) > len(data)/100 {
		t.Fatalf("%d bytes were sent as %d, and arrived as %d", len(data), len(whole), len(got))
	}
	parts := [][]byte{packStream(t, data, errors.New("btrfs has failed"))}
	for length := range whole {
		parts = append(parts, whole[:length])
	}
	for _, part := range parts {
		s := readStream(bytes.NewReader(part))
		_, err := io.Copy(io.Discard, s.unpacked)
		if err == nil || s.broken() == nil {
			t.Errorf("%d of %d bytes count as a whole stream: %v, %v", len(part), len(whole), err, s.broken())
		}
	}
}
