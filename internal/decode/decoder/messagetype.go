package decoder

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// NoType is the value of Options.TypeFrom that makes the worker treat every message as having no type.
const NoType = "none"

// compileTypeFrom compiles Options.TypeFrom, and checks that it suits the worker's handlers and projections.
func (c *Consumer) compileTypeFrom() (err error) {
	switch o := c.options; o.TypeFrom {
	case "":
	case NoType:
		if o.Type == "" && (len(c.routes) > 1 || !c.routed("")) {
			return errors.New("-type-from none leaves no type to choose a handler by: set -type")
		}
	default:
		if c.typeFrom, err = jq.CompileKey(o.TypeFrom); err == nil {
			err = keyInputs(o.Format).Check(c.typeFrom)
		}
		if err != nil {
			return fmt.Errorf("-type-from %s: %w", o.TypeFrom, err)
		}
	}
	return nil
}

// TypeOf returns the message's type, as it becomes part of the claim id or receipt key.
func (c *Consumer) TypeOf(ctx context.Context, d delivery.Delivery) (string, error) {
	if isStart(d) {
		return c.startType(d), nil
	}
	m, err := c.read(ctx, d)
	return m.messageType, err
}

// typesOf returns a message's types after applying -type-from. The first is part of its claim id or receipt key.
func (c *Consumer) typesOf(ctx context.Context, d delivery.Delivery, m parsed) ([]string, error) {
	switch c.options.TypeFrom {
	case "":
		return m.types, nil
	case NoType:
		return nil, nil
	}
	cause := "the message has no type: -type-from " + c.options.TypeFrom
	messageType, err := evalKey(ctx, c.typeFrom, d.Original(m.payload), m.text)
	if errors.Is(err, jq.ErrInternal) {
		return nil, evaluatorFault(d, "-type-from "+c.options.TypeFrom)
	}
	if _, missing := errors.AsType[jq.MissingError](err); missing || err == nil && strings.TrimSpace(messageType) == "" {
		cause += " is missing, null or empty: correct the producer or -type-from"
		return nil, invalid(errors.New(cause), cause)
	}
	if err != nil {
		return nil, invalid(fmt.Errorf("%s: %w", cause, err), cause+" is invalid for this message"+seeDeadLetter)
	}
	return []string{messageType}, nil
}

// dotted replaces a message type's punctuation, other than _ and -, with dots.
func dotted(messageType string) string {
	return strings.Join(strings.FieldsFunc(strings.TrimPrefix(messageType, "urn:message:"), func(r rune) bool {
		return r < utf8.RuneSelf && !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '-'
	}), ".")
}

// handlerName returns a valid handler name for any message type, by replacing punctuation with dots. If the result
// is too long or not ASCII, it is cut to a valid name, and a hash of the type is appended.
func handlerName(messageType string) string {
	name := dotted(messageType)
	if message.CheckHandlerName(name) == nil {
		return name
	}
	ascii := strings.Map(func(r rune) rune {
		if r >= utf8.RuneSelf {
			return '_'
		}
		return r
	}, name)
	sum := sha256.Sum256([]byte(messageType))
	suffix := fmt.Sprintf("_%x", sum[:8])
	return ascii[:min(len(ascii), message.MaxType-len(suffix))] + suffix
}

var uuidText = regexp.MustCompile(`[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){3}-?[0-9a-fA-F]{12}`)

// finalUUID matches a UUID without dashes at the end of a word. In PlacedUUID, uuidText would begin too early, at "aced".
var finalUUID = regexp.MustCompile(`[0-9a-fA-F]{32}(?<next>[^0-9a-zA-Z]|$)`)

func replaceUUIDs(s, with string) string {
	return uuidText.ReplaceAllLiteralString(finalUUID.ReplaceAllString(s, with+"${next}"), with)
}

const (
	shortestID   = 8 // a shorter MessageId may occur in a type by chance
	shortestUUID = 32
)

// withoutIDs returns an expression that removes every kind of id from the type at path, and then a separator at its end. It must
// suit the queue's other messages too, because idInType accepts any result of -type-from.
func withoutIDs(path string) string {
	return fmt.Sprintf(`.messageId as $id | %s | if ($id | utf8bytelength) < %d then . else split($id) | join("") end | gsub("%s"; .next) | gsub("%s"; "") | sub("[ /:._#-]+$"; "")`,
		path, shortestID, finalUUID, uuidText)
}

// idInType returns the description of a refusal if the message's default type contains its MessageId or a UUID, and
// otherwise "". The type is part of the claim id, so a resend with a new id would be no duplicate.
func (c *Consumer) idInType(ctx context.Context, d delivery.Delivery, m parsed) string {
	var id, rest string
	var several bool
	switch t := m.messageType; {
	case c.options.TypeFrom != "":
		return ""
	case hasMessageID(t, d.OriginalID):
		id, rest = "its MessageId", strings.ReplaceAll(t, d.OriginalID, "")
		several = uuidText.MatchString(rest)
	case len(t) >= shortestUUID && uuidText.MatchString(t):
		id, rest = "a UUID", replaceUUIDs(t, "")
		several = len(slices.Compact(uuidText.FindAllString(t, -1))) > 1
	default:
		return ""
	}
	whole := c.typePath(ctx, m)
	stable := quoteFlag(withoutIDs(whole))
	if several { // removing them all could merge the tasks of two tenants
		id, stable = "several ids", "<an expression that keeps each id that a resend keeps, such as a tenant's>"
	} else if dotted(rest) == "" {
		stable = NoType
		if c.options.Type == "" {
			stable += " with -type HANDLER"
		}
	}
	return fmt.Sprintf("%s (its %s has %s), so a resend would probably run again: to leave out the id, set -type-from %s; "+
		"if a resend has the same type, set -type-from %s, which keeps the types and ids; "+
		"keep the flag for good, also in a rollback to an earlier release, or retries and resends run as second tasks; "+
		"then replay the message with taskctl, unless an earlier release has run its key under another id: "+
		"taskctl find KEY shows that only for recorded types, so check the downstream if the dead letter's effect is unknown, or it is a projection's",
		message.IDInType, c.format.typeSource, id, stable, quoteFlag(whole))
}

// hasMessageID reports whether a type contains a MessageId other than a UUID.
func hasMessageID(messageType, id string) bool {
	return len(id) >= shortestID && strings.Contains(messageType, id) && uuidText.FindString(id) != id
}

// Likeness is how another type compares with a type that has an id.
type Likeness int

// The degrees of Likeness.
const (
	Unlike  Likeness = iota
	PartOf           // it may be what the producer sent before it added an id, with a separator or a word
	OtherID          // it differs only in the id
)

// ResendTypes returns a comparison with the message's default type. It ignores -type-from, and returns nil if that type has
// no id, or the message is unreadable.
func (c *Consumer) ResendTypes(ctx context.Context, d delivery.Delivery) func(messageType string) Likeness {
	m, err := c.read(ctx, d)
	if err != nil {
		return nil
	}
	own := m.ownType()
	parts := []string{own}
	if hasMessageID(own, d.OriginalID) {
		parts = strings.Split(own, d.OriginalID)
	} else if !uuidText.MatchString(own) {
		return nil
	}
	bare := lettersAndDigits(replaceUUIDs(strings.Join(parts, " "), ""))
	for i, part := range parts {
		parts[i] = replaceUUIDs(regexp.QuoteMeta(Storable(part)), uuidText.String())
	}
	like := regexp.MustCompile("(?s)^" + strings.Join(parts, ".+") + "$")
	return func(messageType string) Likeness {
		switch {
		case messageType != own && like.MatchString(messageType):
			return OtherID
		case strings.Contains(bare, lettersAndDigits(messageType)):
			return PartOf
		}
		return Unlike
	}
}

func lettersAndDigits(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }), "")
}

// typePath returns the value of -type-from that gives the message its default type.
func (c *Consumer) typePath(ctx context.Context, m parsed) string {
	plain, _ := m.unquoted()
	for _, path := range c.format.typePaths[1:] {
		expression, _ := jq.CompileKey(path) // cannot fail: it is a constant
		if got, err := evalKey(ctx, expression, plain.d.Original(plain.payload), plain.text); err == nil && got == m.messageType {
			return path
		}
	}
	return c.format.typePaths[0]
}

// quoteFlag quotes a jq expression that has no apostrophe for a POSIX shell, if necessary.
func quoteFlag(expression string) string {
	if strings.ContainsAny(expression, ` ["`) {
		return "'" + expression + "'"
	}
	return expression
}

// typeWatch detects a producer that gives every message a new type in a way that idInType cannot see, such as a counter.
type typeWatch struct {
	mu       sync.Mutex
	seen     map[uint64]bool // hashes of at most typeSample types
	messages int             // the number of messages since seen was last reset
	warned   bool
}

// typeSample is how many different message types typeWatch collects before it decides whether types seem to be
// unique per message.
const typeSample = 50

var typeSeed = maphash.MakeSeed()

// looksUnique records a message's type, and reports whether types seem to be unique per message.
// It returns true at most once, so that only one warning is logged.
func (w *typeWatch) looksUnique(messageType string) bool {
	if messageType == "" {
		return false
	}
	hash := maphash.String(typeSeed, messageType)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.messages++; w.warned || w.seen[hash] {
		return false
	}
	if w.seen == nil {
		w.seen = map[uint64]bool{}
	}
	w.seen[hash] = true
	if len(w.seen) == typeSample {
		w.warned = w.messages < 3*typeSample
		w.seen, w.messages = nil, 0
	}
	return w.warned
}

func (c *Consumer) warnOfUniqueTypes(ctx context.Context, d delivery.Delivery, m parsed) {
	if c.types.looksUnique(m.messageType) {
		c.Log.LogAttrs(ctx, slog.LevelWarn, "message types look unique per message, so a resend with the same key runs again",
			slog.String("message", d.MessageID), slog.String("typeFrom", c.typeSource()),
			slog.String("remedy", "set -type-from none with -type, or set -type-from to an expression for the stable part of the type; "+
				"that changes the tasks' ids, so first run taskctl accept with the same --type-from"))
	}
}

func (c *Consumer) typeSource() string {
	if c.typeFrom != nil {
		return c.options.TypeFrom
	}
	return c.format.typeSource
}

// UnrecordedType tells an operator where a message's type comes from, for a source whose workers choose the handler
// with -type and have not recorded a message type yet.
func UnrecordedType(format, typeFrom string) string {
	from := "its " + formats[format].typeSource + ", and a message without one has the empty type"
	if typeFrom != "" {
		from = "the value of " + typeFrom
	}
	return "no worker has recorded a message type yet, so the type cannot be checked: a message's type is not the handler's name but " + from
}
