package build

import (
	"context"
	"encoding/json"
	"strings"
)

// FindFailingChecks returns, by service, the last output of the healthchecks that fail in a project of Compose. It
// finds none if this machine has no engine.
func FindFailingChecks(ctx context.Context, project string) map[string]string {
	ids, err := ask(ctx, "ps", "--quiet", "--filter", "label=com.docker.compose.project="+project)
	if err != nil || ids == "" {
		return nil
	}

	var containers []struct {
		Config struct{ Labels map[string]string }
		State  struct {
			Health struct {
				Status string
				Log    []struct {
					ExitCode int
					Output   string
				}
			}
		}
	}
	text, _ := ask(ctx, append([]string{"container", "inspect"}, strings.Fields(ids)...)...) // one may have just ended
	_ = json.Unmarshal([]byte(text), &containers)                                            // then none is known

	failing := map[string]string{}
	for _, c := range containers {
		health := c.State.Health
		if n := len(health.Log); n > 0 && health.Status != "healthy" && health.Log[n-1].ExitCode != 0 {
			failing[c.Config.Labels["com.docker.compose.service"]] = strings.TrimSpace(health.Log[n-1].Output)
		}
	}
	return failing
}
