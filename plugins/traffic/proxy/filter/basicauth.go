package filter

import (
	"crypto/sha256"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/instarhq/instar/plugins/traffic/htpasswd"
	"github.com/instarhq/instar/sdk"
)

func askPassword(f *sdk.Filters) step {
	u := &users{file: f.BasicAuth.UsersFile}
	_, _ = u.load() // now, because the file goes before the route does; requests report a failure
	challenge := Text(401, "this needs a name and a password").
		With("WWW-Authenticate", `Basic realm="`+f.BasicAuth.Realm+`", charset="UTF-8"`)
	return func(p *Passage) *Answer {
		hashes, err := u.load()
		if err != nil {
			return cannotAuthenticate(err)
		}
		request := http.Request{Header: http.Header{"Authorization": {valueOf(p.Request.Fields, "authorization")}}}
		name, password, isGiven := request.BasicAuth()
		if !isGiven {
			return challenge
		}
		if u.isRemembered(name, password) {
			return nil
		}
		select {
		case hashing <- struct{}{}:
			defer func() { <-hashing }()
		case <-time.After(hashingPatience):
			return Text(503, "too many passwords wait for their check")
		}
		if u.isRemembered(name, password) || u.verify(hashes, name, password) {
			return nil
		}
		return challenge
	}
}

func cannotAuthenticate(cause error) *Answer {
	a := Text(503, "authentication is not available right now")
	a.Cause = cause
	return a
}

// hashing limits bcrypt to half of the processors, so that wrong passwords cannot stop other requests.
var hashing = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))

const hashingPatience = 10 * time.Second

// users are those of one route.
type users struct {
	file     string
	hashes   atomic.Pointer[map[string]string]
	verified sync.Map // by name: the SHA-256 of the right password, because bcrypt is too slow for each request
}

func (u *users) load() (map[string]string, error) {
	known := u.hashes.Load()
	if known != nil {
		return *known, nil
	}
	hashes, err := htpasswd.Read(u.file)
	if err == nil {
		u.hashes.Store(&hashes)
	}
	return hashes, err
}

func (u *users) isRemembered(name, password string) bool {
	sum, _ := u.verified.Load(name)
	return sum == sha256.Sum256([]byte(password))
}

func (u *users) verify(hashes map[string]string, name, password string) bool {
	hash, exists := hashes[name]
	if !exists {
		for _, hash = range hashes { // any one, so that the time does not tell which names exist
			break
		}
	}
	if bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) != nil || !exists {
		return false
	}
	u.verified.Store(name, sha256.Sum256([]byte(password)))
	return true
}
