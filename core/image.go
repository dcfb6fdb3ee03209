package core

// Image has what the image of a service declares. All lists are sorted.
type Image struct {
	TCPPorts []int    `json:"tcp_ports,omitempty"` // EXPOSE
	UDPPorts []int    `json:"udp_ports,omitempty"`
	Volumes  []string `json:"volumes,omitempty"` // VOLUME, as clean, absolute paths
	// Unknown is the reason why the image could not be read. The lists say nothing then.
	Unknown string `json:"unknown,omitempty"`
}
