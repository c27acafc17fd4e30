package dashboard

import (
	"encoding/hex"
	"encoding/json/jsontext"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// How much of a payload or value a page shows, in bytes.
const (
	maxIndented    = 16 << 10
	maxShownText   = 64 << 10
	maxShownBinary = 1 << 10
	maxEditable    = 1 << 20
)

// shownBody is the payload of an execution, or the body of a message.
type shownBody struct {
	Text              string
	Size              int
	Binary, Truncated bool
	Download          string // the URL of the complete content
	Field, Editable   string // the name and the initial text of the input field in the repair form
}

func showPayload(payload []byte, download string) *shownBody {
	b := &shownBody{Size: len(payload), Field: "payload"}
	b.Text, b.Truncated = pretty(payload)
	if b.Editable = b.Text; b.Truncated {
		b.Editable, b.Download = string(payload), download
	}
	return b
}

func showBody(dead delivery.Dead, download string) *shownBody {
	b := &shownBody{Size: len(dead.Body), Download: download, Field: "body"}
	text, readable := queues.ReadableBody(dead)
	if readable {
		b.Text, b.Truncated = pretty([]byte(text))
		b.Editable = text
	} else {
		b.Text, b.Binary, b.Truncated = hex.Dump(dead.Body[:min(b.Size, maxShownBinary)]), true, b.Size > maxShownBinary
	}
	return b
}

// pretty returns the start of a text, indented if it is small JSON.
func pretty(text []byte) (_ string, truncated bool) {
	if len(text) <= maxIndented && jsontext.Value(text).IsValid() {
		if indented := content.IndentJSON(text, ""); len(indented) <= maxShownText {
			return string(indented), false
		}
	}
	return strings.ToValidUTF8(string(text[:min(len(text), maxShownText)]), ""), len(text) > maxShownText
}

// editedBody undoes the CR LF with which a browser ends every line of a form field.
func editedBody(text string, m deadletter.Message) []byte {
	if original, _ := queues.ReadableBody(m.Dead); !strings.Contains(original, "\r\n") {
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	return append([]byte{}, text...) // not nil even if text is empty, because nil means that the body was not edited
}
