package pulse

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestTickersWakeTogether(t *testing.T) {
	for _, test := range []struct {
		start, interval time.Duration
		want            []int64 // milliseconds
	}{
		{0, beat, []int64{250, 500, 750}},
		{249 * time.Millisecond, beat, []int64{250, 500, 750}},
		{310 * time.Millisecond, 2 * time.Second, []int64{2250, 4250, 6250}},
		{5 * time.Millisecond, 20 * time.Millisecond, []int64{25, 45, 65}},
		{5 * time.Millisecond, time.Minute, []int64{60005, 120005}},
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			<-time.After(test.start)
			ticker := NewTicker(test.interval)
			defer ticker.Stop()

			var got []int64
			for range test.want {
				<-ticker.C
				got = append(got, time.Since(midnight).Milliseconds())
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("every %s from %s: ticks at %v, want %v", test.interval, test.start, got, test.want)
			}
		})
	}
}
