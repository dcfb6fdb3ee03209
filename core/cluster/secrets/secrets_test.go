package secrets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func secretService(t *testing.T, st *state.State) *Service {
	t.Helper()
	k, err := New(Config{
		Node: "n1", DataDir: t.TempDir(), State: st, Now: time.Now, Logger: hclog.NewNullLogger(),
		Current: func(context.Context) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func newState(t *testing.T) *state.State {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	if err := st.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return st
}

func put(t *testing.T, st *state.State, write func(*state.Tx)) {
	t.Helper()
	if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error { write(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

// value encrypts a value of the secret db with number 1, and puts both into the state.
func value(t *testing.T, k *Service, data string) core.SecretValue {
	t.Helper()
	v := core.SecretValue{Format: 1, Secret: "db", Number: 1, ID: "A"}
	if err := k.Seal(t.Context(), &v, []byte(data)); err != nil {
		t.Fatal(err)
	}
	put(t, k.cfg.State, func(tx *state.Tx) {
		state.Secrets.Put(tx, "db", core.Secret{Format: 1, Name: "db", Services: []string{"old", "web"}, Value: 1, Values: 1})
		state.SecretValues.Put(tx, "db/1", v)
	})
	return v
}

// A node gets a value only for an instance that is placed on it, of a service that may use the secret.
func TestValuesAreForInstancesOfTheNode(t *testing.T) {
	st := newState(t)
	k := secretService(t, st)
	value(t, k, "hunter2")
	pin := core.SecretPin{Name: "db", Number: 1, ID: "A"}
	put(t, st, func(tx *state.Tx) {
		for service, pins := range map[string][]core.SecretPin{
			"web": {pin}, "other": {pin}, "old": {{Name: "db", Number: 1, ID: "B"}},
		} {
			state.Revisions.Put(tx, service+"/1", core.Revision{
				Format: 1, Service: service, Number: 1, Spec: core.Spec{Secrets: pins},
			})
			state.Instances.Put(tx, service+"-a", core.Instance{
				Format: 1, ID: service + "-a", Service: service, Revision: 1, Node: "n2", Desired: core.DesiredRun,
			})
		}
		state.Instances.Put(tx, "web-b", core.Instance{
			Format: 1, ID: "web-b", Service: "web", Revision: 1, Node: "n2", Desired: core.DesiredDestroy,
		})
	})
	for _, c := range []struct {
		node, instance string
		code           core.Code
	}{
		{"n2", "web-a", ""},
		// on another node; it may have been moved here, and this node does not know yet
		{"n3", "web-a", core.CodeUnavailable},
		{"n2", "web-b", core.CodeUnavailable}, // is ending
		{"n2", "web-c", core.CodeUnavailable}, // there is none
		{"n2", "other-a", core.CodeDenied},    // the right to deploy does not give access to secrets of others
		{"n2", "old-a", core.CodeNotFound},    // from another history: the same number with another value
	} {
		values, err := k.valuesFor(t.Context(), c.node, c.instance)
		if core.CodeOf(err) != c.code || (c.code == "") != (string(values["db"]) == "hunter2") {
			t.Errorf("%s for %s: %q, %v", c.instance, c.node, values, err)
		}
	}
}

// The encrypted text reveals neither the length of a short value nor equal values, and cannot replace another one.
func TestSealedValuesTellNothing(t *testing.T) {
	v := &core.SecretValue{Secret: "db", ID: "A"}
	key, seen := newKey(), map[string]bool{}
	for _, text := range []string{"", "1234", "1234", string(bytes.Repeat([]byte("x"), block-4))} {
		sealed, err := seal(key, v, []byte(text))
		if err != nil || len(sealed) != block+28 || seen[string(sealed)] {
			t.Errorf("%q: %d bytes, %v", text, len(sealed), err)
		}
		seen[string(sealed)], v.Sealed = true, sealed
		if back, err := open(key, v); err != nil || string(back) != text {
			t.Errorf("%q came back as %q, %v", text, back, err)
		}
	}
	if _, err := open(key,
		&core.SecretValue{Secret: "other", ID: "A", Sealed: v.Sealed}); core.CodeOf(err) != core.CodeCorrupt {
		t.Errorf("a value in the place of another: %v", err)
	}
}

// The key of a destroyed value is deleted from the disk. A key that the state does not have yet stays.
func TestKeysAreDestroyed(t *testing.T) {
	st := newState(t)
	k := secretService(t, st)
	v := value(t, k, "hunter2")
	coming := core.SecretValue{Secret: "db", ID: "B"}
	if err := k.Seal(t.Context(), &coming, []byte("x")); err != nil {
		t.Fatal(err)
	}
	key, _ := k.ring.Get(v.Key)
	text, _ := json.Marshal(key.Key)
	old := filepath.Join(t.TempDir(), "old")
	if err := os.Link(k.ring.path, old); err != nil {
		t.Fatal(err)
	}
	put(t, st, func(tx *state.Tx) {
		v.Destroyed, v.Sealed = time.Now(), nil
		state.SecretValues.Put(tx, "db/1", v)
	})
	if complete, err := k.sync(t.Context(), k.cfg.State.View); err != nil || !complete {
		t.Fatalf("%t, %v", complete, err)
	}
	for _, path := range []string{k.ring.path, old} {
		if data, err := os.ReadFile(path); err != nil || bytes.Contains(data, text) {
			t.Errorf("%s has the key still, %v", path, err)
		}
	}
	again, err := OpenRing(k.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	if _, there := again.Get(coming.Key); !there || len(again.All()) != 1 {
		t.Errorf("the keys after a restart: %d", len(again.All()))
	}
}

func TestKeyOfAnUnknownValueMustBeOldByLogAndClock(t *testing.T) {
	const long = 2 * strayFor
	for name, c := range map[string]struct {
		ageByLog, ageByClock time.Duration
		isGone               bool
	}{
		"a start after months, before the last records are applied": {ageByClock: long},
		"the log is ahead after a wrong clock":                      {ageByLog: long},
		"the value has never come":                                  {long, long, true},
	} {
		st, now := newState(t), time.Now().Add(-c.ageByLog)
		k := secretService(t, st)
		value(t, k, "hunter2")
		k.cfg.Now = func() time.Time { return now }
		unknown := &core.SecretValue{Secret: "db", ID: "B"}
		if err := k.Seal(t.Context(), unknown, []byte("x")); err != nil {
			t.Fatal(err)
		}

		now = now.Add(c.ageByClock)
		if _, err := k.sync(t.Context(), st.View); err != nil || k.Lost(unknown) != c.isGone {
			t.Errorf("%s: the key is destroyed: %t, want %t; %v", name, k.Lost(unknown), c.isGone, err)
		}
	}
}

// The key is old by log and clock: the log is ahead after a wrong clock, and the voters were off for months.
func TestOldKeyWaitsForTheLastRecords(t *testing.T) {
	st := newState(t)
	k := secretService(t, st)
	value(t, k, "hunter2")
	k.cfg.Now = func() time.Time { return time.Now().Add(-2 * strayFor) }
	late, stray := &core.SecretValue{Format: 1, Secret: "db", Number: 2, ID: "B"}, &core.SecretValue{Secret: "db", ID: "C"}
	if err := errors.Join(k.Seal(t.Context(), late, []byte("x")), k.Seal(t.Context(), stray, []byte("y"))); err != nil {
		t.Fatal(err)
	}
	k.cfg.Now = time.Now

	k.cfg.Current = func(context.Context) error { return errors.New("no leader") }
	if complete, err := k.sync(t.Context(), st.View); err != nil || complete || k.Lost(late) || k.Lost(stray) {
		t.Fatalf("without a leader: complete %t, %v; %d of 3 keys stay", complete, err, len(k.ring.All()))
	}

	k.cfg.Current = func(context.Context) error {
		put(t, st, func(tx *state.Tx) { state.SecretValues.Put(tx, "db/2", *late) })
		return nil
	}
	if complete, err := k.sync(t.Context(), st.View); err != nil || !complete || !k.Lost(stray) {
		t.Errorf("with a leader: complete %t, %v; the stray key is destroyed: %t", complete, err, k.Lost(stray))
	}
	if data, err := k.Open(t.Context(), late); err != nil || string(data) != "x" {
		t.Errorf("the value of the last record: %q, %v", data, err)
	}
}

// Only the owner of the recovery key can read the keys in a snapshot. They decrypt the secrets of the restored state.
func TestRecoveryKeyBringsSecretsBack(t *testing.T) {
	st := newState(t)
	k := secretService(t, st)
	if k.Export(t.Context()) != nil {
		t.Error("there is nothing to export")
	}
	v := value(t, k, "hunter2")
	if out := k.Export(t.Context()); out.Problem == "" || out.Sealed != nil {
		t.Errorf("without a recovery key: %+v", out)
	}
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.SetRecoveryKey(t.Context(), core.Meta{Principal: "test", Verb: "test"},
		identity.String()); core.CodeOf(err) != core.CodeInvalid || strings.Contains(err.Error(), "SECRET-KEY") {
		t.Errorf("the private half is taken, or repeated: %v", err)
	}
	if _, err := k.SetRecoveryKey(t.Context(), core.Meta{Principal: "test", Verb: "test"},
		identity.Recipient().String()); err != nil {
		t.Fatal(err)
	}
	out := k.Export(t.Context())
	if out.Problem != "" || out.Values != 1 {
		t.Fatalf("%+v", out)
	}
	r, err := age.Decrypt(bytes.NewReader(out.Sealed), identity)
	if err != nil {
		t.Fatal(err)
	}
	var keys []core.SecretKey
	if err := json.NewDecoder(r).Decode(&keys); err != nil {
		t.Fatal(err)
	}
	fresh := secretService(t, st)
	if _, err := fresh.Open(t.Context(), &v); !core.IsNotFound(err) || !fresh.Lost(&v) {
		t.Errorf("without the key: %v", err)
	}
	if n, err := fresh.Adopt(t.Context(), append(keys, core.SecretKey{ID: "stray", Key: newKey()})); err != nil || n != 1 {
		t.Fatalf("%d, %v", n, err)
	}
	if data, err := fresh.Open(t.Context(), &v); err != nil || string(data) != "hunter2" {
		t.Errorf("%q, %v", data, err)
	}
}

// A node gets the private key of a host's certificate only if it serves the host.
func TestCertificatesAreForNodesThatServeTheHost(t *testing.T) {
	st := newState(t)
	k := secretService(t, st)
	v := core.SecretValue{Format: 1, Secret: core.CertificateSecret("shop.example"), Number: 1, ID: "A"}
	if err := k.Seal(t.Context(), &v, []byte("chain and key")); err != nil {
		t.Fatal(err)
	}
	put(t, st, func(tx *state.Tx) {
		state.SecretValues.Put(tx, core.SecretValueID(v.Secret, 1), v)
		for node, kind := range map[string]core.DriverKind{"edge": core.DriverTraffic, "worker": core.DriverCompute} {
			state.Nodes.Put(tx, node, core.Node{
				Format: 1, Name: node, Targets: []core.Target{{Kind: kind, Driver: "proxy", Name: "local"}},
			})
		}
		for host, tls := range map[string]*core.TLS{
			"shop.example": {ACME: "ops@example.com"}, "files.example": {Certificate: "/a", Key: "/b"},
		} {
			state.Routes.Put(tx, host, core.Route{
				Format: 1, Name: host, Service: "web", Generation: 1,
				Spec: core.RouteSpec{Name: host, Driver: "proxy", Host: host, TLS: tls},
			})
		}
	})
	for _, c := range []struct {
		node, host string
		number     int
		code       core.Code
	}{
		{"edge", "shop.example", 1, ""},
		{"edge", "shop.example", 2, core.CodeUnavailable}, // not known here yet
		{"edge", "files.example", 1, core.CodeUnavailable},
		{"worker", "shop.example", 1, core.CodeUnavailable},
		{"stranger", "shop.example", 1, core.CodeUnavailable},
	} {
		data, err := k.certificateFor(t.Context(), c.node, c.host, c.number)
		if core.CodeOf(err) != c.code || (c.code == "") != (string(data) == "chain and key") {
			t.Errorf("%s for %s, number %d: %q, %v", c.host, c.node, c.number, data, err)
		}
	}
}

// A rotation between the check of a restore and its end must leave the keys of the snapshot.
func TestHeldKeysOutlastARotation(t *testing.T) {
	k, now := secretService(t, newState(t)), time.Now()
	k.cfg.Now = func() time.Time { return now }
	old := value(t, k, "held")
	release := k.Hold()
	rotated := old
	rotated.Turn++
	if err := k.Seal(t.Context(), &rotated, []byte("held")); err != nil {
		t.Fatal(err)
	}
	put(t, k.cfg.State, func(tx *state.Tx) { state.SecretValues.Put(tx, "db/1", rotated) })
	check := func(after time.Duration, isGone bool) {
		t.Helper()
		now = now.Add(after)
		complete, err := k.sync(t.Context(), k.cfg.State.View)
		if err != nil || complete != isGone || k.Lost(&old) != isGone {
			t.Errorf("after %s: complete %v, lost %v, want %v; %v", after, complete, k.Lost(&old), isGone, err)
		}
	}
	check(time.Hour, false)
	release()
	check(time.Second, false)
	check(holdLingers, true)
}
