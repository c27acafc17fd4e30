package atom

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// XML namespaces.
const (
	spaceAtom     = "http://www.w3.org/2005/Atom"
	spaceService  = "http://schemas.microsoft.com/netservices/2010/10/servicebus/connect"
	spaceCounts   = "http://schemas.microsoft.com/netservices/2011/06/servicebus"
	spaceInstance = "http://www.w3.org/2001/XMLSchema-instance"
	spaceSchema   = "http://www.w3.org/2001/XMLSchema"
)

// ErrDocument is wrapped by every decoding error.
var ErrDocument = errors.New("the document cannot be read")

// Description is a *Queue, *Topic, *Subscription, *Rule or *Namespace.
type Description interface {
	// element returns the name of the description's XML element.
	element() string
	// complete prepares the description for encoding, mainly by declaring its XML namespaces.
	complete()
	// clean clears the XML metadata and the read-only elements after decoding.
	clean()
}

// Entry is one entity with its description.
type Entry struct {
	ID          string // entity URL
	Title       string // entity name
	Author      string // the namespace's name
	Published   time.Time
	Updated     time.Time
	Description Description
}

// Feed is a list of entities.
type Feed struct {
	ID      string // feed URL
	Title   string
	Updated time.Time
	Next    string // URL of the next page; empty on the last page
	Entries []Entry
}

// text is an ATOM text element with a type attribute, such as a title.
type text struct {
	Type string `xml:"type,attr"`
	Text string `xml:",chardata"`
}

type link struct {
	Rel  string `xml:"rel,attr"`
	HRef string `xml:"href,attr"`
}

type content struct {
	Type        string `xml:"type,attr"`
	Description Description
}

type entryElement struct {
	XMLName   xml.Name `xml:"entry"`
	Space     string   `xml:"xmlns,attr,omitempty"`
	ID        string   `xml:"id"`
	Title     text     `xml:"title"`
	Published string   `xml:"published"`
	Updated   string   `xml:"updated"`
	Author    string   `xml:"author>name"`
	Link      link     `xml:"link"`
	Content   content  `xml:"content"`
}

func (e Entry) wire(space string) entryElement {
	e.Description.complete()
	return entryElement{
		Space: space, ID: e.ID, Title: text{"text", e.Title}, Published: Time(e.Published), Updated: Time(e.Updated), Author: e.Author,
		Link: link{"self", e.ID}, Content: content{"application/xml", e.Description},
	}
}

// Encode returns the entry as XML.
func (e Entry) Encode() ([]byte, error) { return encode(e.wire(spaceAtom)) }

// Encode returns the feed as XML.
func (f Feed) Encode() ([]byte, error) {
	document := struct {
		XMLName xml.Name `xml:"feed"`
		Space   string   `xml:"xmlns,attr"`
		Title   text     `xml:"title"`
		ID      string   `xml:"id"`
		Updated string   `xml:"updated"`
		Links   []link   `xml:"link"`
		Entries []entryElement
	}{Space: spaceAtom, Title: text{"text", f.Title}, ID: f.ID, Updated: Time(f.Updated), Links: []link{{"self", f.ID}}}
	if f.Next != "" {
		document.Links = append(document.Links, link{"next", f.Next})
	}
	for _, e := range f.Entries {
		document.Entries = append(document.Entries, e.wire(""))
	}
	return encode(document)
}

// Error is the response body for status codes of 400 and above.
type Error struct {
	Code   int
	Detail string
}

// Encode returns the error as XML. It does not escape quotes, because clients search the undecoded XML for text that
// contains quotes.
func (e Error) Encode() ([]byte, error) {
	var detail strings.Builder
	if err := xml.EscapeText(&detail, []byte(e.Detail)); err != nil {
		return nil, fmt.Errorf("write document: %w", err)
	}
	type verbatim struct {
		Text string `xml:",innerxml"`
	}
	return encode(struct {
		XMLName xml.Name `xml:"Error"`
		Code    int
		Detail  verbatim
	}{Code: e.Code, Detail: verbatim{strings.NewReplacer("&#39;", "'", "&#34;", `"`).Replace(detail.String())}})
}

func encode(document any) ([]byte, error) {
	encoded, err := xml.Marshal(document)
	if err != nil {
		return nil, fmt.Errorf("write document: %w", err)
	}
	return append([]byte(`<?xml version="1.0" encoding="utf-8"?>`), encoded...), nil
}

// Decode parses the entity description in an Atom entry that a client has sent. It discards read-only elements.
func Decode(document []byte, into Description) error {
	d := xml.NewDecoder(bytes.NewReader(document))
	for _, name := range []string{"entry", "content", into.element()} {
		start, err := descend(d, name)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrDocument, err)
		}
		if name != into.element() {
			continue
		}
		if err := d.DecodeElement(into, &start); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrDocument, name, err)
		}
	}
	into.clean()
	return nil
}

// Kind returns the XML element name, such as QueueDescription, of the description in a client's Atom entry.
func Kind(document []byte) (string, error) {
	d := xml.NewDecoder(bytes.NewReader(document))
	for _, name := range []string{"entry", "content", ""} {
		start, err := descend(d, name)
		if err != nil {
			return "", fmt.Errorf("%w: %w", ErrDocument, err)
		}
		if name == "" {
			return start.Name.Local, nil
		}
	}
	return "", nil
}

// descend skips sibling elements up to the next one with the given name, and returns its start tag. An empty
// name matches any element.
func descend(d *xml.Decoder, name string) (xml.StartElement, error) {
	for {
		token, err := d.Token()
		switch {
		case errors.Is(err, io.EOF):
			return xml.StartElement{}, fmt.Errorf("the element %s is missing", cmp.Or(name, "with the description"))
		case err != nil:
			return xml.StartElement{}, err
		}
		switch token := token.(type) {
		case xml.EndElement:
			return xml.StartElement{}, fmt.Errorf("the element %s is missing in %s", cmp.Or(name, "with the description"), token.Name.Local)
		case xml.StartElement:
			if name == "" || token.Name.Local == name {
				return token, nil
			}
			if err := d.Skip(); err != nil {
				return xml.StartElement{}, err
			}
		}
	}
}

// Time formats a timestamp. The zero time becomes "0001-01-01T00:00:00", without a zone.
func Time(t time.Time) string {
	if t.IsZero() {
		return "0001-01-01T00:00:00"
	}
	return t.UTC().Format("2006-01-02T15:04:05.9999999Z")
}

// spaces holds the XML namespace declarations that every description has.
type spaces struct {
	Default  string `xml:"xmlns,attr"`
	Instance string `xml:"xmlns:i,attr"`
}

func (s *spaces) declare() { s.Default, s.Instance = spaceService, spaceInstance }

// Type is the XML type attribute of an element such as a filter. Decoding accepts any namespace prefix, and
// encoding uses "i:", as Azure does.
type Type string

// MarshalXMLAttr encodes the attribute as i:type. Every entity description declares the XML namespace prefix i.
func (t Type) MarshalXMLAttr(xml.Name) (xml.Attr, error) {
	return xml.Attr{Name: xml.Name{Local: "i:type"}, Value: string(t)}, nil
}
