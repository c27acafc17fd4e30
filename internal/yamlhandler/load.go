package yamlhandler

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"

	"oneeffect/internal/message"
)

// Loaded is the content of a handlers file.
type Loaded struct {
	Handlers []message.Handler
	GoTypes  []string // the task types with "go: true"
	Warnings []string // each with file and line
}

// LoadFile is Load for the file at path.
func LoadFile(path string, o Options) (Loaded, error) {
	file, err := os.Open(path)
	if err != nil {
		return Loaded{}, err
	}
	defer file.Close()
	return Load(path, file, o)
}

// Load creates the handlers that r declares. It reports all errors at once, each
// with name and line.
func Load(name string, r io.Reader, o Options) (Loaded, error) {
	o.oauth2Sources, o.buffers = map[string]*oauth2Source{}, newBufferLimits()
	if o.NewCredential != nil {
		o.NewCredential = sync.OnceValues(o.NewCredential)
	}
	var l Loaded
	declared, errs := parse(r, o.getenv)
	for _, d := range declared {
		for _, warning := range d.Warnings {
			l.Warnings = append(l.Warnings, name+": "+warning)
		}
		if d.Go {
			l.GoTypes = append(l.GoTypes, d.Type)
		} else if h, err := d.Handler(o); err != nil {
			errs = append(errs, err)
		} else {
			l.Handlers = append(l.Handlers, h)
		}
	}
	for i, err := range errs {
		errs[i] = fmt.Errorf("%s: %w", name, err)
	}
	if len(errs) > 0 {
		return Loaded{}, errors.Join(errs...)
	}
	return l, nil
}

// Close closes the idle connections of the handlers that have their own tls settings.
func (l Loaded) Close() {
	for _, h := range l.Handlers {
		for _, c := range h.(*handler).callers {
			if t, ok := c.pool.(*http.Transport); ok && c.declared.TLS != (TLS{}) {
				t.CloseIdleConnections()
			}
		}
	}
}
