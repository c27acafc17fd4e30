package oneeffecttest

import (
	"strings"
	"sync"
)

const maxLog = 16 << 10

// logBuffer collects the output of several loggers, and drops further lines once it has maxLog bytes.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.text.Len() < maxLog {
		b.text.Write(line)
		if b.text.Len() >= maxLog {
			b.text.WriteString("(truncated: set Config.Logger to see all lines)\n")
		}
	}
	return len(line), nil
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
