package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// readHistory returns an order for each letter, one a second: . is stored, x has failed, o has lost its row, and u its
// upload.
func readHistory(letters string) (orders []order, stored map[store]map[string]bool) {
	stored = map[store]map[string]bool{database: {}, uploads: {}}
	for number, letter := range letters {
		orders = append(orders, order{answered: time.Unix(int64(number), 0)})
		if letter == 'x' {
			orders[number].err = errors.New("refused")
			continue
		}
		stored[database][strconv.Itoa(number)] = letter != 'o'
		stored[uploads][strconv.Itoa(number)] = letter != 'u'
	}
	return orders, stored
}

func TestVerdict(t *testing.T) {
	cut := time.Unix(4, 0)
	must := func(p prediction, err error) prediction {
		if err != nil {
			t.Fatal(err)
		}
		p.struck = cut
		return p
	}
	takeover := must(predictNodeLoss(cut, []core.Risk{{Message: "the other nodes can take over its work"}}))
	failover := must(predictNodeLoss(cut, []core.Risk{
		{Service: "shop-db", Message: "service shop-db would fail over, and lose up to 2s of data"},
	}))
	restore := must(predictSiteLoss(cut, []core.Risk{
		{Message: "the last complete backup is 3s old"},
		{Service: "shop-web", Message: "the drill of shop-web, 1s ago: passed; it served after 4.5s"},
		{Service: "shop-db", Message: "the drill of shop-db, 1s ago: passed; it served after 9s"},
	}))

	for _, tc := range []struct {
		predicted     prediction
		history, want string
	}{
		{prediction{}, "...", "<nil>"},
		{prediction{}, ".x.", "1 requests have failed"},
		{prediction{}, ".o.", "no loss was predicted"},
		{takeover, ".x.", "<nil>"},
		{takeover, ".xxxxx.", "6s without service"},
		{failover, "..oooxx.", "<nil>"},
		{failover, ".ooooxx.", "3s old, not 2s"},
		{failover, "..ouoxx.", "1 uploads are lost"},
		{failover, "..oooxxo.", "after the power cut"},
		{restore, ".ouooxx.", "<nil>"},
		{restore, "u.oooxx.", "4s old, not 3s"},
		{restore, ".xxxxxxxxx.", "more than 9s"},
	} {
		l := ledger{confirmed: time.Unix(0, 0)}
		r := l.measure(readHistory(tc.history))
		r.predicted = tc.predicted
		if got := fmt.Sprint(r.verdict()); !strings.Contains(got, tc.want) {
			t.Errorf("%s after %q: got %s, want %s", tc.history, tc.predicted.text, got, tc.want)
		}
	}
}

func TestEventIsChargedWithOldOrdersThatItLoses(t *testing.T) {
	var l ledger
	l.measure(readHistory(".ox."))

	r := l.measure(readHistory("oox..."))
	if r.requests != 2 || len(r.failures) != 0 || len(r.lost[database]) != 1 {
		t.Errorf("got %+v", r)
	}
}

func TestUnknownFindingsPredictNothing(t *testing.T) {
	findings := []core.Risk{{Service: "shop-db", Message: "service shop-db has no current copy"}}
	if _, err := predictNodeLoss(time.Now(), findings); err == nil {
		t.Error("the loss of a node has a prediction")
	}
	if _, err := predictSiteLoss(time.Now(), findings); err == nil {
		t.Error("the loss of the site has a prediction")
	}
}
