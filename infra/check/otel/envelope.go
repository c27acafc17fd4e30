package otel

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// envelope is one telemetry item in the Application Insights ingestion protocol.
type envelope struct {
	Name string            `json:"name"`
	Time string            `json:"time"`
	Tags map[string]string `json:"tags"`
	Data struct {
		BaseType string   `json:"baseType"`
		BaseData baseData `json:"baseData"`
	} `json:"data"`
}

// baseData is the union of the fields of all telemetry types.
type baseData struct {
	ID           string             `json:"id,omitempty"`
	Name         string             `json:"name,omitempty"`
	Type         string             `json:"type,omitempty"`
	Target       string             `json:"target,omitempty"`
	Data         string             `json:"data,omitempty"`
	Source       string             `json:"source,omitempty"`
	URL          string             `json:"url,omitempty"`
	Duration     string             `json:"duration,omitempty"`
	ResultCode   string             `json:"resultCode,omitempty"`
	ResponseCode string             `json:"responseCode,omitempty"`
	Success      *bool              `json:"success,omitempty"`
	Message      string             `json:"message,omitempty"`
	Severity     any                `json:"severityLevel,omitempty"`
	Exceptions   []exception        `json:"exceptions,omitempty"`
	Metrics      []metric           `json:"metrics,omitempty"`
	Properties   map[string]string  `json:"properties,omitempty"`
	Measurements map[string]float64 `json:"measurements,omitempty"`
}

type exception struct {
	TypeName string `json:"typeName"`
	Message  string `json:"message"`
}

type metric struct {
	Name  string   `json:"name"`
	Value float64  `json:"value"`
	Count *int     `json:"count,omitempty"`
	Min   *float64 `json:"min,omitempty"`
	Max   *float64 `json:"max,omitempty"`
}

func (e envelope) operation() string { return e.Tags["ai.operation.id"] }
func (e envelope) parent() string    { return e.Tags["ai.operation.parentId"] }
func (e envelope) role() string      { return e.Tags["ai.cloud.role"] }
func (e envelope) instance() string  { return e.Tags["ai.cloud.roleInstance"] }

// isSpan reports whether e is a trace span, which Application Insights calls a request or a dependency.
func (e envelope) isSpan() bool {
	return e.Data.BaseType == "RequestData" || e.Data.BaseType == "RemoteDependencyData"
}

// links returns the span's links, from the property _MS.links.
func (e envelope) links() []link {
	var links []link
	if text := e.Data.BaseData.Properties["_MS.links"]; text != "" {
		if err := json.Unmarshal([]byte(text), &links); err != nil {
			return nil // the check then reports the links as missing
		}
	}
	return links
}

type link struct {
	Operation string `json:"operation_Id"`
	ID        string `json:"id"`
}

// decode reads Application Insights telemetry envelopes, one JSON object per line.
func decode(from io.Reader) ([]envelope, error) {
	var all []envelope
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, 4<<20)
	for lines.Scan() {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		var e envelope
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return nil, fmt.Errorf("read an envelope: %w", err)
		}
		all = append(all, e)
	}
	return all, lines.Err()
}

func readFile(name string) ([]envelope, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return decode(file)
}

// keepFile saves Application Insights telemetry items as test data. It redacts the host name, and saves only the
// first item of each metric series.
func keepFile(name string, all []envelope) error {
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read the host name to redact: %w", err)
	}
	var text bytes.Buffer
	seen := map[string]bool{}
	for _, e := range all {
		if e.Data.BaseType == "MetricData" {
			e.Data.BaseData.Properties = without(e.Data.BaseData.Properties)
			key := e.role() + e.Data.BaseData.Metrics[0].Name + fmt.Sprint(e.Data.BaseData.Properties)
			if seen[key] {
				continue
			}
			seen[key] = true
		}
		line, err := json.Marshal(e)
		if err != nil {
			return fmt.Errorf("encode an envelope: %w", err)
		}
		text.Write(bytes.ReplaceAll(line, []byte(host), []byte("machine")))
		text.WriteByte('\n')
	}
	return os.WriteFile(name, text.Bytes(), 0o644)
}

// without returns the properties minus those that identify the host, the process or the SDK.
func without(properties map[string]string) map[string]string {
	kept := map[string]string{}
	for name, value := range properties {
		if !slices.ContainsFunc([]string{"host.", "telemetry.", "instrumentationlibrary.", "service."}, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			kept[name] = value
		}
	}
	return kept
}
