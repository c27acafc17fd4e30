package consolesvc

import (
	"log/slog"
	"strings"
	"testing"

	"oneeffect/internal/decode/jq"
)

func TestDashboard_WarnsOfTheJQFallback(t *testing.T) {
	defer func() { jqFallback = jq.Fallback }()
	jqFallback = func() error { return jq.ErrInternal }
	var log strings.Builder
	q := &Queues{Log: slog.New(slog.NewTextHandler(&log, nil))}
	if _, err := q.Dashboard(); err != nil || strings.Count(log.String(), "level=WARN") != 1 || !strings.Contains(log.String(), `err="`+jq.ErrInternal.Error()) {
		t.Errorf("error %v, log: %s", err, &log)
	}
}
