package proxy_test

import (
	"testing"
)

func TestOnlyOpenRoutesServe(t *testing.T) {
	r := newRig(t)
	r.serve(ok)
	for config, serves := range map[string]bool{
		`{}`: true, `{"open_routes": []}`: false, `{"open_routes": ["other"]}`: false,
		`{"open_routes": ["other", "web"]}`: true,
		`{"bridge_only": true}`:             true, // the address is not that of a bridge
	} {
		reconfigure(t, r.driver, r.dir, config)
		resp, err := client(t).Get(r.url("/"))
		if err == nil {
			_ = text(t, resp, err)
		}
		if (err == nil) != serves {
			t.Errorf("with %s the request gets %v; want an answer: %t", config, err, serves)
		}
	}
}
