package core

// ForwardTask is the task name of forwarded ports. It is not valid for a declared task. Since level 13.
const ForwardTask = "@forward"

// ForwardProtocol is the value of the header Upgrade with which a request becomes a connection to a forwarded port.
const ForwardProtocol = "instar-forward"

// Forward names the port of a service to which a client may connect through the API.
type Forward struct {
	Port   string `json:"port"`             // its name; a request may give its number instead
	Number int    `json:"number,omitempty"` // at which callers reach it; 0: each instance has its own
}

// Find returns the port among those of a revision. Another revision may have renamed it.
func (f *Forward) Find(ports []Port) (Port, bool) {
	for _, p := range ports {
		if p.Name == f.Port {
			return p, true
		}
	}
	for _, p := range ports {
		if f.Number != 0 && p.CalledNumber() == f.Number {
			return p, true
		}
	}
	return Port{}, false
}
