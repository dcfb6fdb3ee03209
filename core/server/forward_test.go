package server_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server"
)

// asked sends a write to a node, and returns the answer and its duration.
func asked(t *testing.T, f *server.Forwarding, next http.HandlerFunc) (*httptest.ResponseRecorder, time.Duration) {
	t.Helper()
	began, w := time.Now(), httptest.NewRecorder()
	f.Handler(next).ServeHTTP(w,
		httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/apply", strings.NewReader("{}")))
	return w, time.Since(began)
}

// Without a leader, a write is refused within seconds, with advice. A repeated write is refused at once.
func TestWritesWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heard := time.Now()
		f := &server.Forwarding{
			Node: "n1", Leader: func() string { return "" }, Heard: func() time.Time { return heard },
			Explain: func(context.Context) error {
				return core.Errorf(core.CodeNotLeader, "n2 and n3 do not answer").WithHint("start instard there")
			},
		}
		total := time.Duration(0)
		for range 5 { // as often as the client sends it
			w, took := asked(t, f, nil)
			if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "n2 and n3 do not answer") ||
				!strings.Contains(w.Body.String(), "start instard there") {
				t.Errorf("%d %s", w.Code, w.Body)
			}
			total += took
		}
		if total < 4*time.Second || total > 7*time.Second {
			t.Errorf("a client has its answer after %s and its own pauses", total)
		}
		heard = time.Now() // there was a leader again, for a moment
		if _, took := asked(t, f, nil); took < 4*time.Second {
			t.Errorf("an election gets %s", took)
		}
	})
}

// A forwarded write does not wait forever for a node that is no longer the leader, or does not answer.
func TestWritesToADeposedLeader(t *testing.T) {
	hang := func(r *http.Request) error { <-r.Context().Done(); return r.Context().Err() }
	for name, self := range map[string]string{"another node": "n1", "the node that gets the request": "n2"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var lost atomic.Bool
				time.AfterFunc(time.Second, func() { lost.Store(true) })
				f := &server.Forwarding{
					Node: self, Heard: time.Now,
					Leader: func() string {
						if lost.Load() {
							return ""
						}
						return "n2"
					},
					Send: func(_ string, r *http.Request) (*http.Response, error) { return nil, hang(r) },
				}
				w, took := asked(t, f, func(w http.ResponseWriter, r *http.Request) {
					if err := hang(r); !errors.Is(err, context.Canceled) {
						t.Error(err)
					}
					http.Error(w, "given up", http.StatusGatewayTimeout)
				})
				if w.Code != http.StatusGatewayTimeout || took > 8*time.Second {
					t.Errorf("%d after %s: %s", w.Code, took, w.Body)
				}
			})
		})
	}
}

// A handler that is interrupted by an election may take that for a fault of the request. The next leader decides.
func TestRefusalOfADeposedLeaderIsNoAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		elected := time.Now().Add(time.Second)
		f := &server.Forwarding{
			Node: "n1", Heard: time.Now,
			Leader: func() string {
				if time.Now().Before(elected) {
					return "n1"
				}
				return "n2"
			},
			Send: func(string, *http.Request) (*http.Response, error) { return httptest.NewRecorder().Result(), nil },
		}
		w, _ := asked(t, f, func(w http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			http.Error(w, "names do not work: context canceled", http.StatusBadRequest)
		})
		if w.Code != http.StatusOK {
			t.Errorf("%d: %s", w.Code, w.Body)
		}
	})
}

// TestWritesToALeaderThatStarts sends a write to a leader that was restarted, and does not have its API yet.
func TestWritesToALeaderThatStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		f := &server.Forwarding{
			Node: "n1", Heard: time.Now, Leader: func() string { return "n2" },
			Applied: func(context.Context, uint64) error { return nil },
			Send: func(_ string, r *http.Request) (*http.Response, error) {
				w := httptest.NewRecorder()
				calls++
				if calls < 3 {
					http.NotFound(w, r)
				} else {
					w.Header().Set("Content-Type", "application/json")
					_, _ = w.WriteString("{}") // to memory
				}
				return w.Result(), nil
			},
		}
		w, _ := asked(t, f, func(http.ResponseWriter, *http.Request) { t.Error("n1 is not the leader") })
		if w.Code != http.StatusOK || calls != 3 {
			t.Errorf("%d after %d calls: %s", w.Code, calls, w.Body)
		}
	})
}

// A write may take longer than the wait for a leader, as `backup init` does.
func TestFollowerShowsASlowWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var applied uint64
		f := &server.Forwarding{
			Node: "n1", Heard: time.Now, Leader: func() string { return "n2" },
			Applied: func(ctx context.Context, seq uint64) error {
				if ctx.Err() == nil {
					applied = seq
				}
				return ctx.Err()
			},
			Send: func(string, *http.Request) (*http.Response, error) {
				<-time.After(time.Minute)
				w := httptest.NewRecorder()
				w.Header().Set("Instar-Seq", "7")
				return w.Result(), nil
			},
		}

		if w, _ := asked(t, f, http.NotFound); w.Code != http.StatusOK || applied != 7 {
			t.Errorf("it has answered %d at record %d, want 200 at record 7", w.Code, applied)
		}
	})
}

func TestFollowerCatchesUpBeforeItFindsNothing(t *testing.T) {
	for name, test := range map[string]struct {
		leader      string
		own, newest uint64 // record 2 creates the object; newest 0: the leader does not answer
		status      int
		took        time.Duration
	}{
		"it has the object":     {"n2", 2, 0, http.StatusOK, 0},
		"it is behind":          {"n2", 1, 2, http.StatusOK, 0},
		"nobody has the object": {"n2", 1, 1, http.StatusNotFound, 0},
		"the leader is silent":  {"n2", 1, 0, http.StatusNotFound, 500 * time.Millisecond},
		"there is no leader":    {"", 1, 0, http.StatusNotFound, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &server.Forwarding{
				Node: "n1", Leader: func() string { return test.leader }, Seq: func() uint64 { return test.own },
				Current: func(ctx context.Context) error {
					if test.newest == 0 {
						<-ctx.Done()
					}
					test.own = max(test.own, test.newest)
					return ctx.Err()
				},
			}
			handler := f.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if test.own < 2 {
					http.NotFound(w, r)
				}
			}))

			began, w := time.Now(), httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/services/web", http.NoBody))

			hasError := w.Body.Len() > 0 || len(w.Header()) > 0
			if w.Code != test.status || hasError != (w.Code != http.StatusOK) || time.Since(began) != test.took {
				t.Errorf("%s: %d after %s: %v %s", name, w.Code, time.Since(began), w.Header(), w.Body)
			}
		})
	}
}
