package acme

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentCloudflareIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "{") {
		synctest.Test(t, func(t *testing.T) {
			peer.SetDefault(t)
			block := &DNS{Method: methodCloudflare, KeyFile: filepath.Join(t.TempDir(), "token")}
			if err := os.WriteFile(block.KeyFile, []byte("token"), 0o600); err != nil {
				t.Fatal(err)
			}
			record := (&controller{Feature: new(Feature)}).newDNSSolver(block, "shop.example").home
			record.name = "_acme-challenge.shop.example."

			began := time.Now()
			err := record.change(t.Context(), true)
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if !strings.Contains(err.Error(), "api.cloudflare.com") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestSilentAuthorityIsGivenUp(t *testing.T) {
	for name, peer := range silencetest.Hanging("application/json", "{") {
		synctest.Test(t, func(t *testing.T) {
			peer.SetDefault(t)
			authority := Authority{Directory: "https://" + name + ".example/directory"}

			began := time.Now()
			_, err := authority.newClient("").GetDirectory(t.Context())
			// The library repeats a request up to three times.
			if took := time.Since(began); err == nil || took > 4*requestTimeout {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			if reason := authority.describeError(err); !strings.Contains(reason, name+".example") {
				t.Errorf("%s: %s", name, reason)
			}
		})
	}
}

func TestHangingDNSCommandIsEnded(t *testing.T) {
	late := errors.New("too late")
	ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Millisecond, late)
	defer cancel()

	// The child of the shell holds its output open.
	record := challengeRecord{
		DNS: &DNS{Method: methodCommand, Command: []string{"sh", "-c", "sleep 3600; true"}}, log: hclog.NewNullLogger(),
	}
	if err := record.change(ctx, true); !errors.Is(err, late) {
		t.Error(err)
	}
}

func TestSilentNameServerIsGivenUp(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var group sync.WaitGroup
	for name, peer := range map[string]silencetest.Peer{
		"mute": silencetest.Mute(),
		"stalling": func(conn net.Conn) {
			_, _ = conn.Write([]byte{1, 0, 0}) // a length, and one byte of the message
			silencetest.Mute()(conn)
		},
	} {
		record := challengeRecord{DNS: &DNS{Server: peer.Listen(t, "tcp", "127.0.0.1:0")}}
		group.Go(func() {
			_, err := record.query(t.Context(), tsigKey{"key.", dns.HmacSHA256, "c2VjcmV0"}, "shop.example.", dns.TypeSOA)
			if !errors.Is(err, os.ErrDeadlineExceeded) || !strings.HasPrefix(err.Error(), record.Server) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	group.Wait()
}
