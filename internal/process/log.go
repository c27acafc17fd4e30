package process

import (
	"fmt"
	"io"
	"log/slog"
)

// Logger returns a logger with the configured format and level.
func (s *Settings) Logger(to io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: s.LogLevel}
	var handler slog.Handler = slog.NewJSONHandler(to, options)
	if s.format == formatText {
		handler = slog.NewTextHandler(to, options)
	}
	return slog.New(handler).With("process", s.ID)
}

type logFormat string

const (
	formatJSON logFormat = "json"
	formatText logFormat = "text"
)

// String implements flag.Value.
func (f *logFormat) String() string { return string(*f) }

// Set implements flag.Value.
func (f *logFormat) Set(text string) error {
	switch given := logFormat(text); given {
	case formatJSON, formatText:
		*f = given
		return nil
	}
	return fmt.Errorf("%q is not %s or %s", text, formatJSON, formatText)
}
