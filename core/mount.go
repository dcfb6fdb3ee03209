package core

import "strings"

// HasPlaceholders reports whether the config is completed for each instance. Then $${ in it is a literal ${.
func (m *Mount) HasPlaceholders() bool { return len(m.Calls) > 0 || len(m.Values) > 0 }

// Secrets returns the names of the secrets that the config contains. With any, the file is protected like a secret.
func (m *Mount) Secrets() []string { return m.valuesOf("secret.") }

func (m *Mount) valuesOf(prefix string) (names []string) {
	for _, value := range m.Values {
		if name, ok := strings.CutPrefix(value, prefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// HasChosenPort reports whether the config of a mount contains a port whose number the driver chooses. Only the driver
// can complete it.
func (s *Spec) HasChosenPort(m *Mount) bool {
	for _, name := range m.valuesOf("port.") {
		for _, p := range s.Ports {
			if p.Name == name && p.Number == 0 {
				return true
			}
		}
	}
	return false
}
