package ui

import (
	"testing"
)

func TestRouteAddress(t *testing.T) {
	for _, c := range []struct{ host, listen, path, want string }{
		{"", ":8080", "", ":8080"},
		{"", "127.0.0.1:8080", "/api", "127.0.0.1:8080/api"},
		{"shop.example", ":8080", "/api", "shop.example:8080/api"},
		{"shop.example", "127.0.0.1:8080", "", "shop.example:8080"},
		{"shop.example", "[::1]:8080", "", "shop.example:8080"},
	} {
		if got := RouteAddress(c.host, c.listen, c.path); got != c.want {
			t.Errorf("host %q, listen %q, path %q: %s, want %s", c.host, c.listen, c.path, got, c.want)
		}
	}
}
