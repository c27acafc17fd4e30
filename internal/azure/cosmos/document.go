package cosmos

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// encode marshals a document. Empty slices become [], and times keep their nanoseconds.
func encode[T any](record T, options ...json.Options) ([]byte, error) {
	text, err := json.Marshal(&record, options...) // passing a pointer avoids copying the record
	if err != nil {
		return nil, fmt.Errorf("encode: %w: %w", message.ErrRefused, err)
	}
	return text, nil
}

// unmarshal reads a document and ignores unknown fields.
func unmarshal[T any](text []byte, record *T) error {
	if err := json.Unmarshal(text, record); err != nil {
		return fmt.Errorf("decode: %w: %w", message.ErrRefused, err)
	}
	return nil
}

// decode unmarshals a document into record. The parameter "unknown" must point to the field of record that collects
// unknown JSON fields. decode preserves those, except for system properties such as _ts.
func decode[T any](text []byte, record *T, unknown *jsontext.Value) (err error) {
	if err := unmarshal(text, record); err != nil || *unknown == nil {
		return err
	}
	var fields map[string]jsontext.Value
	if err := unmarshal(*unknown, &fields); err != nil {
		return err
	}
	*unknown, err = withoutSystemProperties(fields)
	return err
}

// withoutSystemProperties encodes the fields whose names do not start with "_", or returns nil if there are none.
// System properties, such as _ts, must not be returned to callers or written back (cosmos/K6).
func withoutSystemProperties(fields map[string]jsontext.Value) (jsontext.Value, error) {
	maps.DeleteFunc(fields, func(name string, _ jsontext.Value) bool { return strings.HasPrefix(name, "_") })
	if len(fields) == 0 {
		return nil, nil
	}
	return json.Marshal(fields, json.Deterministic(true))
}

var (
	errNoDate = fmt.Errorf("%w: the response has no Date header, which is needed to compute the item's age: configure proxies to forward it", message.ErrRefused)
	errNoTS   = fmt.Errorf("%w: the document has no _ts, which is needed to compute its age", message.ErrRefused)
)

// age returns the time between a document's last write and the response. Both times come
// from Cosmos DB, in whole seconds (cosmos/K4).
func age(header http.Header, text []byte) (time.Duration, error) {
	written, now, err := timestamps(header, text)
	return now.Sub(written), err
}

// timestamps returns when a document was last written (_ts), and the time in the response's Date header.
func timestamps(header http.Header, text []byte) (written, now time.Time, err error) {
	sent := header.Get("Date")
	if sent == "" {
		return written, now, errNoDate
	}
	if now, err = http.ParseTime(sent); err != nil {
		return written, now, fmt.Errorf("%w: invalid Date header in the response: %w", message.ErrRefused, err)
	}
	var stamp struct {
		TS *int64 `json:"_ts"`
	}
	if err := json.Unmarshal(text, &stamp); err != nil {
		return written, now, errors.Join(errNoTS, err)
	}
	if stamp.TS == nil {
		return written, now, errNoTS
	}
	return time.Unix(*stamp.TS, 0).UTC(), now, nil
}
