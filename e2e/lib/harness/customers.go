package harness

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// Shoppers send requests to the market, whose answers name the version of each service.
type Shoppers struct {
	Stop  context.CancelFunc
	Users sync.WaitGroup

	mu       sync.Mutex
	Answers  int
	Mixed    []string
	Failed   []string
	Versions map[string]int
}

// VisitMarket sends requests to the addresses until the test calls end. dial may be nil.
func VisitMarket(t *testing.T, dial Dialer, addresses ...string) *Shoppers {
	ctx, stop := context.WithCancel(context.Background())
	v := &Shoppers{Stop: stop, Versions: map[string]int{}}
	for i := range 4 {
		address := addresses[i%len(addresses)]
		v.Users.Go(func() {
			api := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial}}
			defer api.CloseIdleConnections()
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				text, err := AskMarket(api, "http://"+address+"/", nil)
				v.note(text, err)
				<-tick.C
			}
		})
	}
	t.Cleanup(func() { stop(); v.Users.Wait() })
	return v
}

// AskMarket returns the answer to a request; change can change the request before.
func AskMarket(api *http.Client, url string, change func(*http.Request)) (string, error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	if change != nil {
		change(request)
	}
	response, err := api.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

func (v *Shoppers) note(text string, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Answers++
	if err != nil {
		v.Failed = append(v.Failed, err.Error())
		return
	}
	version, same := VersionOf(text)
	if !same {
		v.Mixed = append(v.Mixed, text)
	}
	v.Versions[version]++
}

// VersionOf returns the version of the first service in an answer, and whether the others have the same: "web 2, api 2,
// search 2".
func VersionOf(text string) (version string, same bool) {
	services := strings.Split(text, ", ")
	for i, service := range services {
		_, is, _ := strings.Cut(service, " ")
		if i == 0 {
			version = is
		} else if is != version {
			return version, false
		}
	}
	return version, len(services) == 3
}

// Dialer has the signature of net.Dialer.DialContext.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Customers send requests to the routes until they are stopped.
type Customers struct {
	dial   Dialer
	stop   chan struct{}
	group  sync.WaitGroup
	mu     sync.Mutex
	asked  map[string]int
	failed []string
}

// StartCustomers sends requests to each address, over kept connections and new ones.
func StartCustomers(dial Dialer, addresses []string) *Customers {
	k := &Customers{dial: dial, stop: make(chan struct{}), asked: map[string]int{}}
	for _, address := range addresses {
		for _, keep := range []bool{true, false} {
			k.group.Go(func() { k.shop(address, keep) })
		}
	}
	return k
}

func (k *Customers) shop(address string, keep bool) {
	c := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: !keep, DialContext: k.dial}}
	defer c.CloseIdleConnections()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-k.stop:
			return
		case <-tick.C:
		}
		problem := ""
		if resp, err := c.Get("http://" + address); err != nil {
			problem = err.Error()
		} else {
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK || !strings.HasPrefix(string(body), "hello from ") {
				problem = fmt.Sprintf("%s %q %v", resp.Status, body, err)
			}
		}
		k.mu.Lock()
		k.asked[address]++
		if problem != "" {
			k.failed = append(k.failed, time.Now().Format("15:04:05.000 ")+address+" "+problem)
		}
		k.mu.Unlock()
	}
}

// Leave stops the customers and fails the test if a request failed.
func (k *Customers) Leave(t *testing.T) {
	t.Helper()
	close(k.stop)
	k.group.Wait()
	for address, n := range k.asked {
		if n == 0 {
			t.Errorf("no request reached %s", address)
		}
	}
	if len(k.failed) > 0 {
		t.Errorf("%d requests failed, the first: %s", len(k.failed), strings.Join(k.failed[:min(20, len(k.failed))], "\n"))
	}
}

// Fetch returns the body of a response, whatever its status.
func Fetch(t *testing.T, url string) string {
	t.Helper()
	res, err := http.Get(url)
	FailOn(t, err)
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	FailOn(t, err)
	return string(body)
}

// Visit returns the body of a response. Any status but 200 is an error.
func Visit(visitor *http.Client, url string) (string, error) {
	res, err := visitor.Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = res.Body.Close() }() // it was read
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s", res.Status)
	}
	return string(body), err
}
