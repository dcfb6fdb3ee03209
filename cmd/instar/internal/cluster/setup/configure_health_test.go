package setup

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestAChangeIsKeptOnlyAfterItHasWorkedForTheHold(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		hold, checkTakes, crashesAt time.Duration
		isKept                      bool
	}{
		{hold: 15 * time.Second, checkTakes: time.Second, crashesAt: never, isKept: true},
		{hold: 15 * time.Second, checkTakes: time.Second, crashesAt: 14 * time.Second},
		{hold: 15 * time.Second, checkTakes: 14 * time.Second, crashesAt: never, isKept: true},
		{hold: 15 * time.Second, checkTakes: 14 * time.Second, crashesAt: 17 * time.Second},
		{hold: 0, checkTakes: 14 * time.Second, crashesAt: time.Second, isKept: true},
	} {
		t.Run(fmt.Sprintf("%v,%v,%v", c.hold, c.checkTakes, c.crashesAt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				start := time.Now()

				// Like checkNode, it reads the health first. The file of a process outlives the process.
				check := func(context.Context) (string, error) {
					isDown := time.Since(start) >= c.crashesAt
					<-time.After(c.checkTakes)
					if isDown {
						return "", errors.New("the target does not work")
					}
					return "process 1", nil
				}
				if err := holdSteady(ctx, c.hold, check, func(string) {}); (err == nil) != c.isKept {
					t.Errorf("the error after %s is %v", time.Since(start), err)
				}
			})
		})
	}
}
