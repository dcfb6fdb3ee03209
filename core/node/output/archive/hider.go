package archive

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk/kit/logline"
)

// Hider removes secrets from output. A nil Hider has no secrets.
type Hider struct {
	replacer *strings.Replacer
	secrets  []string
}

// NewHider takes pairs of a secret and its replacement, like strings.NewReplacer.
func NewHider(pairs ...string) *Hider {
	h := &Hider{replacer: strings.NewReplacer(pairs...)}
	for pair := range slices.Chunk(pairs, 2) {
		h.secrets = append(h.secrets, pair[0])
	}
	return h
}

// Replace returns a line without its secrets. A line that its driver has cut gets a mark.
func (h *Hider) Replace(line string) string {
	if h == nil {
		return logline.MarkCut(line)
	}

	text, isCut := logline.Cut(line)
	if !isCut {
		return h.replacer.Replace(text)
	}
	return h.replacer.Replace(text[:h.safeEnd(text)]) + logline.CutMark
}

// safeEnd returns the last position in a cut line that cannot be inside of a secret.
func (h *Hider) safeEnd(text string) int {
	longest := 0
	for _, secret := range h.secrets {
		longest = max(longest, len(secret))
	}

	end := len(text)
	for at := end - 1; at >= 0 && at > end-longest; at-- {
		crossesEnd := func(secret string) bool {
			return at+len(secret) > end && strings.HasPrefix(secret, text[at:min(at+len(secret), len(text))])
		}
		if slices.ContainsFunc(h.secrets, crossesEnd) {
			end = at
		}
	}
	return end
}
