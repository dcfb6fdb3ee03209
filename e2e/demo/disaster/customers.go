package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/e2e/lib/lab"
)

const (
	floatingHost = 100 // the number of the address in compose.instar.hcl
	orderEvery   = 100 * time.Millisecond
	orderTimeout = 5 * time.Second
	steadyOrders = 50 // so many confirmed orders in a row end an event
)

var errUnanswered = errors.New("an order has no answer yet")

// order is one request of a customer. Its number is its index among all orders.
type order struct {
	answered time.Time
	err      error // nil: the shop has confirmed it
}

// customers place orders at a fixed rate, each on a new connection. They never repeat one.
type customers struct {
	client *http.Client
	url    string

	mu     sync.Mutex
	orders []order
}

func newCustomers(l *lab.Lab) *customers {
	return &customers{
		client: &http.Client{Timeout: orderTimeout, Transport: &http.Transport{DialContext: l.Dial, DisableKeepAlives: true}},
		url:    "http://" + l.Address(floatingHost) + "/",
	}
}

// run places orders until ctx ends.
func (c *customers) run(ctx context.Context) {
	for tick := time.Tick(orderEvery); ctx.Err() == nil; <-tick {
		go c.place(ctx)
	}
}

func (c *customers) place(ctx context.Context) {
	c.mu.Lock()
	number := len(c.orders)
	c.orders = append(c.orders, order{err: errUnanswered})
	c.mu.Unlock()

	answer, err := c.request(ctx, http.MethodPost, fmt.Sprint("order?", number), fmt.Sprintln(number))
	if err == nil && answer != fmt.Sprint("confirmed ", number) {
		err = fmt.Errorf("order %d has the answer %q", number, answer)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.orders[number] = order{answered: time.Now(), err: err}
}

func (c *customers) request(ctx context.Context, method, page, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.url+page, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := c.client.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }() // it was only read

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", page, response.Status, answer)
	}
	return string(answer), err
}

// read returns the lines of a page as a set.
func (c *customers) read(ctx context.Context, page string) (map[string]bool, error) {
	text, err := c.request(ctx, http.MethodGet, page, "")
	lines := map[string]bool{}
	for line := range strings.SplitSeq(text, "\n") {
		lines[line] = true
	}
	return lines, err
}

// awaitLine waits until a page has a line.
func (c *customers) awaitLine(ctx context.Context, page, line string) error {
	return await(ctx, "the page "+page, func() error {
		lines, err := c.read(ctx, page)
		if err == nil && !lines[line] {
			return fmt.Errorf("it lacks the line %q", line)
		}
		return err
	})
}

func (c *customers) placed() []order {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.orders)
}

// awaitSteady waits until the shop has confirmed steadyOrders new orders in a row. It returns all orders up to those.
func (c *customers) awaitSteady(ctx context.Context) (orders []order, err error) {
	earlier := len(c.placed())
	err = await(ctx, "a shop that confirms every order", func() error {
		orders = c.placed()
		if open := slices.IndexFunc(orders, func(o order) bool { return o.answered.IsZero() }); open >= 0 {
			orders = orders[:open]
		}
		if len(orders) < earlier+steadyOrders {
			return errUnanswered
		}

		for _, o := range orders[len(orders)-steadyOrders:] {
			if o.err != nil {
				return o.err
			}
		}
		return nil
	})
	return orders, err
}
