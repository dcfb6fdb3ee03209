package core

// Image has what the image of a service declares. Ports and volumes are sorted.
type Image struct {
	TCPPorts []int    `json:"tcp_ports,omitempty"` // EXPOSE
	UDPPorts []int    `json:"udp_ports,omitempty"`
	Volumes  []string `json:"volumes,omitempty"` // VOLUME, as clean, absolute paths
	// Unknown is the reason why the image could not be read. The lists say nothing then.
	Unknown string `json:"unknown,omitempty"`

	Entrypoint []string     `json:"entrypoint,omitempty"`
	Command    []string     `json:"command,omitempty"`
	Health     *ImageHealth `json:"health,omitempty"` // nil: it has no HEALTHCHECK
}

// ImageHealth has the options of a HEALTHCHECK. Zero is the engine's default.
type ImageHealth struct {
	Interval    Duration `json:"interval,omitempty"`
	Timeout     Duration `json:"timeout,omitempty"`
	StartPeriod Duration `json:"start_period,omitempty"`
	Retries     int      `json:"retries,omitempty"`
}
