package core

// Unsaved is something that a service needs, and that no backup has. A backup is complete without it.
type Unsaved struct {
	Service string `json:"service"`
	Text    string `json:"text"` // "it reads /srv/fonts"
	// IsData means that the loss of the node destroys it. An operator can install the other things again.
	IsData bool `json:"is_data,omitempty"`
}

// Sentence describes it without the name of the service.
func (u *Unsaved) Sentence() string { return u.Text + ", which is in no backup" }
