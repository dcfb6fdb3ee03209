package filter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/sdk"
)

const (
	authTimeout = 10 * time.Second
	maxAuthBody = 1 << 20
	// authMark is a header of the requests to the server. It ends the loop if the URL leads to a route that asks again.
	authMark = "instar-forward-auth"
)

// authTransport follows no redirects, and uses no proxy of the environment.
var authTransport = &http.Transport{
	MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second, DisableCompression: true,
	MaxResponseHeaderBytes: 64 << 10, DialContext: dialServer,
}

func askServer(f *sdk.Filters) step {
	copied := map[string]string{}
	for _, name := range f.ForwardAuth.CopyHeaders {
		copied[name] = ""
	}
	forged := newReplacement(copied, http1.KindOther)
	return func(p *Passage) *Answer {
		credentials := valueOf(p.Request.Fields, "authorization") // the server needs them, also if it replaces them
		p.Request.Fields = forged.apply(p.Request.Fields)
		answer, err := fetchVerdict(f.ForwardAuth.URL, p, credentials)
		if err != nil {
			return cannotAuthenticate(fmt.Errorf("forward_auth: %w", err))
		}
		if answer.Status > 299 {
			return answer
		}
		for name := range copied {
			granted := field(name, valueOf(answer.Fields, strings.ToLower(name)))
			granted.Kind = http1.KindDeclared
			p.Request.Fields = append(p.Request.Fields, granted)
		}
		for _, given := range answer.Fields {
			if http1.EqualFold(given.Name, "set-cookie") { // a renewed session
				p.cookies = append(p.cookies, given)
			}
		}
		return nil
	}
}

// fetchVerdict returns the server's answer about a request.
func fetchVerdict(url string, p *Passage, credentials string) (*Answer, error) {
	if valueOf(p.Request.Fields, authMark) != "" {
		return nil, errors.New("the url leads to a route that has forward_auth itself")
	}
	ctx, cancel := context.WithTimeout(context.Background(), authTimeout)
	defer cancel()
	question, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	question.Header = describeRequest(p)
	if credentials != "" {
		question.Header.Set("Authorization", credentials)
	}
	res, err := authTransport.RoundTrip(question)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close() //nolint:errcheck // read only
	if res.StatusCode < 200 {
		return nil, fmt.Errorf("the server answered %d", res.StatusCode)
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxAuthBody))
	if err != nil {
		return nil, err
	}
	answer := &Answer{Status: res.StatusCode, Body: string(body)}
	for name, values := range res.Header {
		if http1.ValidName([]byte(name)) && http1.KindOf([]byte(name)).IsPassedToClient() && name != "Date" {
			for _, value := range values {
				answer.With(name, value)
			}
		}
	}
	return answer, nil
}

// describeRequest returns the headers from which the server learns about a request.
func describeRequest(p *Passage) http.Header {
	h := http.Header{}
	for _, f := range p.Request.Fields {
		if f.Kind == http1.KindOther {
			h.Add(string(f.Name), string(f.Value))
		}
	}
	// The server's rules name hosts, so it gets the spelling that has selected the route.
	host := strings.Replace(strings.TrimSuffix(strings.ToLower(string(p.Request.Host)), "."), ".:", ":", 1)
	h.Set(authMark, ownMark)
	h.Set("X-Forwarded-Method", string(p.Request.Method))
	h.Set("X-Forwarded-Proto", p.Scheme)
	h.Set("X-Forwarded-Host", host)
	h.Set("X-Forwarded-Uri", string(p.Request.Target))
	h.Set("X-Forwarded-For", p.Client.String())
	// Servers for nginx read these instead, so the client must not choose them.
	h.Set("X-Original-Method", string(p.Request.Method))
	h.Set("X-Original-Uri", string(p.Request.Target))
	h.Set("X-Original-Url", p.Scheme+"://"+host+string(p.Request.Target))
	return h
}
