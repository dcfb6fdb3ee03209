package token

import (
	"maps"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// InUseFor is how long a token counts as in use after a request. It covers a pipeline that runs once in a quarter.
const InUseFor = 100 * 24 * time.Hour

// Uses remembers on which day this node last accepted each token. It is a file of the node, because a read must not
// write to the log (I14). Safe for concurrent use.
type Uses struct {
	path string

	mu   sync.Mutex
	days map[string]time.Time // by the token's id
}

// OpenUses reads a file. If that is missing or damaged, the next request of each token fills it again.
func OpenUses(path string) *Uses {
	u := &Uses{path: path}
	if durable.ReadJSON(path, &u.days) != nil || u.days == nil {
		u.days = map[string]time.Time{}
	}
	return u
}

// Note records a request. It writes the file once a day for each token.
func (u *Uses) Note(id string, now time.Time) error {
	today := now.UTC().Truncate(24 * time.Hour)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.days[id].Equal(today) {
		return nil
	}

	u.days[id] = today
	maps.DeleteFunc(u.days, func(_ string, day time.Time) bool { return today.Sub(day) > InUseFor })
	return durable.WriteJSON(u.path, u.days)
}

// All returns the day of each token's last use, by its id.
func (u *Uses) All() map[string]time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.days)
}
