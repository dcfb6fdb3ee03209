package instar

import (
	"encoding/json"
	"math"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/common/model"

	"github.com/instarhq/instar/sdk"
)

// limits has the limits of the database from the target's configuration.
type limits struct {
	retention time.Duration
	size      int64
	series    uint64
}

const (
	minRetention = time.Hour
	minSize      = 64 << 20 // less may not be enough for the log of the last two hours
)

func decodeLimits(config json.RawMessage) (limits, error) {
	var given struct {
		Retention string  `json:"retention"`
		MaxSize   string  `json:"max_size"`
		MaxSeries float64 `json:"max_series"`
	}
	if err := sdk.Decode(targetSchema, config, &given); err != nil {
		return limits{}, err
	}
	retention, err := model.ParseDuration(given.Retention)
	if err != nil || time.Duration(retention) < minRetention {
		return limits{}, sdk.InvalidConfig("retention", "%q is not a duration of an hour or more (example: 30d)",
			given.Retention)
	}
	size, err := humanize.ParseBytes(given.MaxSize)
	if err != nil || size < minSize || size > math.MaxInt64 {
		return limits{}, sdk.InvalidConfig("max_size", "%q is not a size of 64Mi or more (example: 10Gi)", given.MaxSize)
	}
	if given.MaxSeries < 1 || given.MaxSeries != float64(uint64(given.MaxSeries)) {
		return limits{}, sdk.InvalidConfig("max_series", "%v is not a number of series (example: 250000)", given.MaxSeries)
	}
	return limits{retention: time.Duration(retention), size: int64(size), series: uint64(given.MaxSeries)}, nil
}
