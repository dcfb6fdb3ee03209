package dockerfile

import (
	"fmt"
	"strings"
	"testing"
)

// parse takes | for the end of a line, and adds what an editor on Windows would.
func parse(t *testing.T, text, target string) *File {
	t.Helper()
	options := Options{Target: target, Args: map[string]string{"GIVEN": "7"}, Architecture: "arm64"}
	file, err := Parse("\ufeff"+strings.ReplaceAll(text, "|", "\r\n"), options)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return file
}

func TestSources(t *testing.T) {
	for text, want := range map[string]string{
		`COPY --chown=1 a \|# why|  b /to|add ["c d", "/to"]`:    "[a b c d] []",
		"RUN <<END|COPY no /|END|COPY <<END a /to|text|END|":     "[a] []",
		"ARG GIVEN=1 B=b|ENV C=$B/$GIVEN|COPY ${C}x /":           "[b/7x] []",
		"ENV A=1|ENV A=2 B=$A|COPY $A$B /":                       "[21] []",
		"ENV A=1|ARG A=2|COPY $A /":                              "[1] [.]",
		"ARG TARGETARCH|COPY $TARGETARCH /":                      "[arm64] []",
		"ARG BUILDARCH|COPY $BUILDARCH /":                        "[arm64] [.]",
		"COPY unused /|FROM b|COPY a /":                          "[a] []",
		"COPY a /|FROM b|COPY --from=First inside /":             "[a] []",
		"COPY a /|FROM b|RUN --mount=from=0,src=inside,dst=/x y": "[a] []",
		"RUN --mount=type=cache,dst=/c --mount=src=a,dst=/a x":   "[] [a]",
		"RUN --mount=type=bind,target=/src x":                    "[] [.]",
		"ONBUILD COPY a /|FROM first":                            "[a] [.]",
		"ADD --checksum=sha256:1 https://example.com/a /":        "[] []",
	} {
		file := parse(t, "FROM a AS first|"+text, "")
		if got := fmt.Sprint(file.Copied, file.Seen); got != want || file.Downloads {
			t.Errorf("%s: %s, want %s; downloads: %t", text, got, want, file.Downloads)
		}
	}
}

func TestImages(t *testing.T) {
	for text, want := range map[string]string{
		"FROM scratch AS last|FROM unused":                       "[]",
		"ARG GIVEN=1|FROM node:$GIVEN AS node|FROM node AS last": "[{node:7 arm64}]",
		"FROM a AS last|COPY --from=b x x|RUN --mount=from=c y":  "[{a arm64} {b arm64} {c arm64}]",
		"FROM a AS last|COPY --from=later x x|FROM a AS later":   "[{a arm64}]",
		"FROM --platform=$BUILDPLATFORM a AS last":               "[{a arm64}]",
		"FROM --platform=linux/amd64/v2 a AS last":               "[{a amd64}]",
	} {
		if got := fmt.Sprint(parse(t, text, "last").Images); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestExposedPorts(t *testing.T) {
	for text, want := range map[string]string{
		"FROM a|ARG PORT=3000|EXPOSE $PORT":                             "[[3000]]",
		`ARG P=1|FROM a|ARG P|ENV PORT $P|EXPOSE "${PORT}/tcp" 2`:       "[[1/tcp 2]]",
		"ARG PORT=1|FROM a|EXPOSE ${PORT:-2}":                           "[[2]]",
		"FROM a AS b|ENV P=2|EXPOSE 1|FROM c|EXPOSE 9|FROM b|EXPOSE $P": "[[1] [2]]",
	} {
		if got := fmt.Sprint(parse(t, text, "").Exposed); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestWhatCannotBeFollowedIsAnError(t *testing.T) {
	for _, text := range []string{
		"", "FROM", "ARG A", "FROM a\nCOPY ${A /", "FROM a\nENV A", "# syntax=example.com/other\nFROM a",
	} {
		if _, err := Parse(text, Options{}); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
