package cloud

import "testing"

func TestPartsOf(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	for _, size := range []int64{0, 1, 78 * gib, 79 * gib, 500 * gib, 5 << 40} {
		part, concurrent := partsOf(size)
		if parts := size/int64(part) + 1; parts > 10_000 || part < 5<<20 || part > 5*gib {
			t.Errorf("%d bytes: %d parts of %d; S3 takes 10,000 of 5 MiB to 5 GiB", size, parts, part)
		}
		if memory := part * concurrent; concurrent < 1 || concurrent > 1 && memory > 40<<20 {
			t.Errorf("%d bytes: %d parts of %d at a time", size, concurrent, part)
		}
	}
}
