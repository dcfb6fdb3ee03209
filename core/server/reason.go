package server

import (
	"encoding/base64"
	"strings"
	"unicode"
)

// PlanInput has the headers of a plan: the reason of the later change, because policies may require one.
type PlanInput struct {
	Reason     string `header:"Instar-Reason" maxLength:"1024" doc:"Reason of the later change; policies may require one"`
	FullReason string `header:"Instar-Full-Reason" maxLength:"8000" pattern:"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?$" doc:"As in writes"`
}

func (in PlanInput) write() WriteInput {
	return WriteInput{Reason: in.Reason, FullReason: in.FullReason}
}

// reason returns the whole reason of a change. Clients send FullReason if the reason does not fit into Reason.
func (in WriteInput) reason() string {
	full, err := base64.StdEncoding.DecodeString(in.FullReason)
	if err != nil || len(full) == 0 { // the pattern of the header has refused invalid base64
		return in.Reason
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return ' '
		}
		return r
	}, string(full))
}
