package queues

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
)

// CheckFilter returns an error if the filter is invalid. It does no I/O.
func CheckFilter(f tasks.Filter) error {
	_, err := parseCursor(f.After)
	return tasks.Invalid.Of(errors.Join(filterOf(f, "").Check(), err))
}

func filterOf(f tasks.Filter, consumer string) claim.Filter {
	return claim.Filter{Consumer: consumer, Labels: f.Labels, Statuses: f.Statuses, Types: f.Types, Waiting: f.Waiting, Signal: f.Signal, Since: f.Since, Until: f.Until}
}

// formatCursor returns a position as text that needs no quoting in a URL or a shell.
func formatCursor(p claim.Position) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%d:%s", p.UpdatedAt.Unix(), p.ID))
}

func parseCursor(cursor string) (claim.Position, error) {
	if cursor == "" {
		return claim.Position{}, nil
	}
	text, notBase64 := base64.RawURLEncoding.DecodeString(cursor)
	second, id, ok := strings.Cut(string(text), ":")
	unix, notNumber := strconv.ParseInt(second, 10, 40)
	if notBase64 != nil || !ok || notNumber != nil {
		return claim.Position{}, fmt.Errorf("%.100q is not the cursor of a page: pass the one that the previous page returned, or none for the first page", cursor)
	}
	return claim.Position{UpdatedAt: time.Unix(unix, 0), ID: id}, nil
}
