package sdk

import (
	"context"
	"time"
)

// ImageDescriber is an optional part of a Compute driver, declared as CapImages. With it, plans name the ports and
// volumes that an image has and its service does not declare.
type ImageDescriber interface {
	// DescribeImage reads what a pinned artifact declares, without fetching its content. It is NotFound if neither the
	// target nor the source has the artifact.
	DescribeImage(ctx context.Context, artifact Artifact) (Image, error)
}

// Image has what an image declares. Ports and volumes are sorted.
type Image struct {
	TCPPorts, UDPPorts []int    // EXPOSE
	Volumes            []string // VOLUME, as clean, absolute paths

	Entrypoint, Command []string
	Health              *ImageHealth // nil: it has no HEALTHCHECK
}

// ImageHealth has the options of a HEALTHCHECK. Zero is the engine's default.
type ImageHealth struct {
	Interval, Timeout, StartPeriod time.Duration
	Retries                        int
}
