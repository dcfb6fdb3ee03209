package acme

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/instarhq/instar/sdk/textfile"
)

const (
	recordTTL = 60  // seconds
	tsigFudge = 300 // seconds by which the server's clock may differ
)

// sendUpdate adds or removes one TXT record by RFC 2136.
func (r *challengeRecord) sendUpdate(ctx context.Context, name, value string, add bool) error {
	key, err := readTSIGKey(r.KeyFile)
	if err != nil {
		return err
	}
	zone, err := r.findZone(ctx, key, name)
	if err != nil {
		return err
	}
	record := []dns.RR{&dns.TXT{
		Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: recordTTL}, Txt: []string{value},
	}}
	update := new(dns.Msg).SetUpdate(zone)
	if add {
		update.Insert(record)
	} else {
		update.Remove(record)
	}
	answer, err := r.exchange(ctx, key, update)
	if err != nil {
		return err
	}
	if answer.Rcode != dns.RcodeSuccess {
		return fmt.Errorf("%s answers %s: it must be the primary of the zone %s, and let the key %s update TXT records",
			r.Server, dns.RcodeToString[answer.Rcode], zone, key.name)
	}
	if !add {
		return nil
	}
	return r.readBack(ctx, key, name)
}

// readBack checks that the server has not ignored an update, as it does without an error if the name has a CNAME.
// Before the update, the CNAME of a wildcard would look the same.
func (r *challengeRecord) readBack(ctx context.Context, key tsigKey, name string) error {
	answer, err := r.query(ctx, key, name, dns.TypeTXT)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(answer.Answer, isAlias) {
		return fmt.Errorf("%s has a CNAME with this name, which a wildcard beside it has, too: remove one", r.Server)
	}
	return nil
}

func isAlias(record dns.RR) bool { return record.Header().Rrtype == dns.TypeCNAME }

// findZone asks the server for the zone of a name, because the configured domain may be only a part of one.
func (r *challengeRecord) findZone(ctx context.Context, key tsigKey, name string) (string, error) {
	for _, label := range dns.Split(name) {
		answer, err := r.query(ctx, key, name[label:], dns.TypeSOA)
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(answer.Answer, isAlias) {
			continue // the answer is about the target of the alias; the parent of the name has the same zone
		}

		for _, record := range slices.Concat(answer.Answer, answer.Ns) {
			if record.Header().Rrtype == dns.TypeSOA {
				return record.Header().Name, nil
			}
		}
		break
	}
	return dns.Fqdn(r.zone), nil // a hidden primary may refuse queries
}

func (r *challengeRecord) query(ctx context.Context, key tsigKey, name string, recordType uint16) (*dns.Msg, error) {
	question := new(dns.Msg).SetQuestion(name, recordType)
	question.RecursionDesired = false
	return r.exchange(ctx, key, question)
}

// exchange signs and sends a message.
func (r *challengeRecord) exchange(ctx context.Context, key tsigKey, m *dns.Msg) (*dns.Msg, error) {
	client := dns.Client{Net: "tcp", Timeout: 10 * time.Second, TsigSecret: map[string]string{key.name: key.secret}}
	answer, _, err := client.ExchangeContext(ctx, m.SetTsig(key.name, key.algorithm, tsigFudge, time.Now().Unix()),
		r.Server)
	switch {
	case answer != nil && answer.IsTsig() != nil && answer.IsTsig().Error != 0:
		return nil, fmt.Errorf("%s refuses the key %s (%s): compare %s with the server's key, and both clocks",
			r.Server, key.name, dns.RcodeToString[int(answer.IsTsig().Error)], r.KeyFile)
	case answer != nil && answer.Rcode == dns.RcodeNotAuth: // the library takes this for a wrong signature
		return answer, nil
	case err != nil:
		return nil, fmt.Errorf("%s: %w", r.Server, err)
	}
	return answer, nil
}

type tsigKey struct{ name, algorithm, secret string }

var (
	keyName      = regexp.MustCompile(`(?m)^\s*key\s+"?([^"\s{]+)`)
	keyAlgorithm = regexp.MustCompile(`(?i)\balgorithm\s+"?(hmac-sha\d+)"?\s*;`)
	keySecret    = regexp.MustCompile(`\bsecret\s+"([A-Za-z0-9+/=]+)"`)
)

// readTSIGKey reads a key in the format of BIND. It is read for each update, so a new key needs no restart.
func readTSIGKey(path string) (tsigKey, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return tsigKey{}, err
	}
	name, algorithm, secret := keyName.FindSubmatch(data), keyAlgorithm.FindSubmatch(data), keySecret.FindSubmatch(data)
	if name == nil || algorithm == nil || secret == nil {
		return tsigKey{}, fmt.Errorf(
			`%s has no key as tsig-keygen writes it: key "NAME" { algorithm hmac-sha256; secret "BASE64"; };`, path)
	}
	return tsigKey{dns.CanonicalName(string(name[1])), dns.CanonicalName(string(algorithm[1])), string(secret[1])}, nil
}
