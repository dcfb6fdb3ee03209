package receiver

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
)

// Notice is a sentence for people about something that needs them, or that went back.
type Notice struct {
	Cluster string `json:"cluster"`
	core.Notice
}

// NewNotice returns a notice without secrets and without the output of instances.
func NewNotice(origin string, n core.Notice) Notice {
	cluster, _, _ := strings.Cut(origin, "/")
	n.Message = string(secretPatterns.Bytes([]byte(core.WithoutExcerpts(n.Message))))
	n.Remedies = nil // their words are in the message, and only that is searched for secrets
	return Notice{Cluster: cluster, Notice: n}
}

// textOf returns the notices as lines.
func textOf(notices []Notice) string {
	lines := make([]string, len(notices))
	for i := range notices {
		lines[i] = notices[i].Cluster + ": " + strings.Join(strings.Fields(notices[i].Message), " ")
	}
	return strings.Join(lines, "\n")
}

// maxChatText is the longest text in a message to a chat system. Discord refuses over 2,000 characters, and templates
// have text of their own.
const maxChatText = 1800

// SplitNotices divides notices into deliveries whose text a chat system accepts. A notice that is too long by itself is
// shortened.
func SplitNotices(notices []Notice) (parts [][]Notice) {
	room := 0
	for _, n := range notices {
		n.Message = shorten(n.Message, maxChatText-len(n.Cluster+": …\n"))
		length := len(textOf([]Notice{n})) + 1
		if length > room {
			parts, room = append(parts, nil), maxChatText
		}
		parts[len(parts)-1], room = append(parts[len(parts)-1], n), room-length
	}
	return parts
}

// shorten cuts a text after a number of bytes.
func shorten(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}

// These variables stand for the text of notices in a template. In htmlVariable, &, < and > are escaped, because some
// chat systems interpret them.
const (
	textVariable = "$text"
	htmlVariable = "$html"
)

var htmlEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// fillTemplate returns the JSON that a chat system expects. The text is escaped, so it cannot change the structure.
func fillTemplate(template, text string) ([]byte, error) {
	quoted, err := json.Marshal(text)
	if err != nil {
		return nil, err
	}
	escaped, err := json.Marshal(htmlEscaper.Replace(text))
	if err != nil {
		return nil, err
	}
	inside := func(quoted []byte) string { return string(quoted[1 : len(quoted)-1]) }
	return []byte(strings.NewReplacer(textVariable, inside(quoted), htmlVariable, inside(escaped)).Replace(template)), nil
}

// checkTemplate returns an error if a template is not JSON with the text in a string.
func checkTemplate(s *core.Stream) error {
	if s.Template == "" {
		return nil
	}
	const sample = "a \"quoted\"\nline"
	body, err := fillTemplate(s.Template, sample)
	var decoded any
	if err == nil {
		err = json.Unmarshal(body, &decoded)
	}
	if err != nil || !containsText(decoded, sample) {
		return core.Errorf(core.CodeInvalid, "stream %q: the template is not JSON with %s in a string", s.Name, textVariable).
			WithHint(`example: {"text": "%s"}`, textVariable)
	}
	return nil
}

func containsText(v any, text string) bool {
	switch v := v.(type) {
	case string:
		return strings.Contains(v, text)
	case []any:
		for _, inner := range v {
			if containsText(inner, text) {
				return true
			}
		}
	case map[string]any:
		for _, inner := range v {
			if containsText(inner, text) {
				return true
			}
		}
	}
	return false
}

// noticesBody returns the body of a request with notices.
func noticesBody(template string, notices []Notice) ([]byte, error) {
	if template != "" {
		return fillTemplate(template, textOf(notices))
	}
	body, err := json.Marshal(notices)
	if err != nil {
		return nil, fmt.Errorf("notices: %w", err)
	}
	return body, nil
}
