package main

import (
	"fmt"
	"regexp"
	"time"

	"github.com/instarhq/instar/core"
)

// cluster check names the kind of an outage, but no time, and a drill's time is a measurement. So these limits are the
// demo's own.
const (
	takeoverLimit = 5 * time.Second
	failoverLimit = time.Minute
	drillFactor   = 2
)

// prediction is what instar has said before an event. With the zero value, no request may fail and nothing may be lost.
type prediction struct {
	text   string
	asked  time.Time
	struck time.Time               // when the power was off; it covers no later write
	loss   map[store]time.Duration // how long before asked its lost writes may begin; no entry: it loses nothing
	outage time.Duration           // the limit of the time without service; 0: no request may fail
}

// The findings of cluster check. The demo reads their texts, because those are what an operator is told.
var (
	takeoverText = regexp.MustCompile(`^the other nodes can take over`)
	failoverText = regexp.MustCompile(`would fail over, and lose up to (\w+) of data`)
	backupText   = regexp.MustCompile(`^the last complete backup is (\w+) old`)
	drillText    = regexp.MustCompile(`^the drill of .* it served after ([\w.]+)`)
)

// predictNodeLoss reads the findings about a node.
func predictNodeLoss(asked time.Time, findings []core.Risk) (prediction, error) {
	if len(findings) == 1 && takeoverText.MatchString(findings[0].Message) {
		return prediction{text: "check: the other nodes take over", outage: takeoverLimit}, nil
	}

	p := prediction{asked: asked, loss: map[store]time.Duration{}, outage: failoverLimit}
	for _, data := range stores {
		if age := findLongest(findings, failoverText, data.service); age > 0 {
			p.loss[data] = age
		}
	}
	if len(p.loss) == 0 {
		return p, fmt.Errorf("cluster check predicts neither a takeover nor a failover: %v", findings)
	}

	p.text = fmt.Sprintf("check: a failover loses up to %.0f s of orders, %.0f s of uploads",
		p.loss[database].Seconds(), p.loss[uploads].Seconds())
	return p, nil
}

// predictSiteLoss reads the findings about the whole cluster, which include the results of the last drill.
func predictSiteLoss(asked time.Time, findings []core.Risk) (prediction, error) {
	// Customers wait for the web service, which owns the uploads.
	age, restore := findLongest(findings, backupText, ""), findLongest(findings, drillText, uploads.service)
	if age == 0 || restore == 0 {
		return prediction{}, fmt.Errorf("cluster check lacks the backup or the drill: %v", findings)
	}

	text := fmt.Sprintf("check: the backup is %.0f s old; drill: it serves after %.0f s", age.Seconds(), restore.Seconds())
	return prediction{
		text: text, asked: asked, loss: map[store]time.Duration{database: age, uploads: age}, outage: drillFactor * restore,
	}, nil
}

// findLongest returns the longest duration that a pattern captures in the findings about a service, or in all.
func findLongest(findings []core.Risk, pattern *regexp.Regexp, service string) (longest time.Duration) {
	for _, risk := range findings {
		if service != "" && risk.Service != service {
			continue
		}
		if match := pattern.FindStringSubmatch(risk.Message); match != nil {
			found, _ := time.ParseDuration(match[1]) // 0 allows no loss
			longest = max(longest, found)
		}
	}
	return longest
}
