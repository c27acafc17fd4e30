package message

import (
	"fmt"
	"strings"
	"time"
)

// ParseTime reads a time in RFC 3339. That standard also allows lower case, and a space in place of the T, which is how
// taskctl prints a time.
func ParseTime(text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, strings.ToUpper(strings.Replace(text, " ", "T", 1)))
	if err != nil {
		return t, fmt.Errorf("%+.64q: give an RFC 3339 time with its zone, such as 2030-01-31T09:00:00Z or 2030-01-31T10:00:00+01:00", text)
	}
	return t, nil
}
