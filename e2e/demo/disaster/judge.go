package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// shortestOutage is the shortest time between two confirmations that counts as time without service.
const shortestOutage = 500 * time.Millisecond

// store is a volume to which every order writes, with the page that lists the numbers in it.
type store struct{ service, volume, page string }

var (
	database = store{"shop-db", "data", "orders"}
	uploads  = store{"shop-web", "uploads", "uploads"}
	stores   = []store{database, uploads}
)

// result is what an event has cost.
type result struct {
	event     string
	predicted prediction
	requests  int
	failures  []error
	outage    time.Duration
	lost      map[store][]time.Time // when the lost writes were confirmed, in order

	onlyOrders bool // its customers upload nothing
}

// ledger attributes each request and each loss to one event.
type ledger struct {
	counted   int       // the number of orders of earlier events
	confirmed time.Time // their latest confirmation
	lost      []write
}

// write is the part of an order that one store has.
type write struct {
	store  store
	number int
}

// measure compares all orders of the day with the numbers that the stores have, and returns what is new since its last
// call.
func (l *ledger) measure(orders []order, stored map[store]map[string]bool) result {
	r := result{requests: len(orders) - l.counted, lost: map[store][]time.Time{}}
	var confirmations []time.Time
	for _, o := range orders[l.counted:] {
		if o.err != nil {
			r.failures = append(r.failures, o.err)
		} else {
			confirmations = append(confirmations, o.answered)
		}
	}
	l.counted = len(orders)

	slices.SortFunc(confirmations, time.Time.Compare)
	for _, at := range confirmations {
		if gap := at.Sub(l.confirmed); gap >= shortestOutage {
			r.outage += gap
		}
		l.confirmed = at
	}

	for _, data := range stores {
		for number, o := range orders {
			isMissing := o.err == nil && !stored[data][strconv.Itoa(number)]
			if isMissing && !slices.Contains(l.lost, write{data, number}) {
				l.lost = append(l.lost, write{data, number})
				r.lost[data] = append(r.lost[data], o.answered)
			}
		}
		slices.SortFunc(r.lost[data], time.Time.Compare)
	}
	return r
}

// verdict returns an error if the event has cost more than was predicted.
func (r result) verdict() (err error) {
	p := r.predicted
	object := func(text string) { err = errors.Join(err, fmt.Errorf("%s: %s", r.event, text)) }

	if p.outage == 0 && len(r.failures) > 0 {
		object(fmt.Sprintf("%d requests have failed; the first: %v", len(r.failures), r.failures[0]))
	}
	if p.outage > 0 && r.outage > p.outage {
		object(fmt.Sprintf("%s without service is more than %s", r.outage, p.outage))
	}

	for data, lost := range r.lost {
		switch age, mayLose := p.loss[data]; {
		case !mayLose:
			object(fmt.Sprintf("%d %s are lost, and no loss was predicted", len(lost), data.page))
		case p.asked.Sub(lost[0]) > age:
			object(fmt.Sprintf("%s are lost that were %s old, not %s", data.page, p.asked.Sub(lost[0]), age))
		case lost[len(lost)-1].After(p.struck):
			object(data.page + " are lost that were confirmed after the power cut")
		}
	}
	return err
}

// formatLoss returns the number of lost writes, and the time that they span.
func formatLoss(lost []time.Time) string {
	if len(lost) == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%.1f s)", len(lost), lost[len(lost)-1].Sub(lost[0]).Seconds())
}

// formatTable returns the results in Markdown, with aligned columns.
func formatTable(results []result) string {
	rows := [][]string{{"event", "failed requests", "no service", "orders lost", "uploads lost", "predicted"}}
	for _, r := range results {
		lostUploads := formatLoss(r.lost[uploads])
		if r.onlyOrders {
			lostUploads = "-"
		}
		rows = append(rows, []string{
			r.event, fmt.Sprintf("%d of %d", len(r.failures), r.requests), fmt.Sprintf("%.1f s", r.outage.Seconds()),
			formatLoss(r.lost[database]), lostUploads, cmp.Or(r.predicted.text, "-"),
		})
	}

	rule := make([]string, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			rule[i] = strings.Repeat("-", max(len(rule[i]), len(cell)))
		}
	}

	var table strings.Builder
	for _, row := range slices.Insert(rows, 1, rule) {
		for i, cell := range row {
			fmt.Fprintf(&table, "| %-*s ", len(rule[i]), cell)
		}
		table.WriteString("|\n")
	}
	return table.String()
}
