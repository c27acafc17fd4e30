package atom

import (
	"encoding/xml"
	"strings"
)

// The types of filters and actions.
const (
	TrueFilter        Type = "TrueFilter"
	FalseFilter       Type = "FalseFilter"
	SQLFilter         Type = "SqlFilter"
	CorrelationFilter Type = "CorrelationFilter"
	SQLAction         Type = "SqlRuleAction"
	EmptyAction       Type = "EmptyRuleAction"
)

// Rule describes a rule of a subscription.
type Rule struct {
	XMLName xml.Name
	spaces
	Filter    *Filter
	Action    *Action
	CreatedAt *string
	Name      *string
}

// Filter is a rule's filter. A correlation filter uses the fields from CorrelationId to Properties. Other types use
// an SQL expression and its parameters.
type Filter struct {
	Type               Type    `xml:"http://www.w3.org/2001/XMLSchema-instance type,attr"`
	CorrelationID      *string `xml:"CorrelationId"`
	MessageID          *string `xml:"MessageId"`
	To                 *string
	ReplyTo            *string
	Label              *string
	SessionID          *string `xml:"SessionId"`
	ReplyToSessionID   *string `xml:"ReplyToSessionId"`
	ContentType        *string
	Properties         *Parameters
	SQLExpression      *string `xml:"SqlExpression"`
	CompatibilityLevel *int64
	Parameters         *Parameters
}

// Action is a rule's action.
type Action struct {
	Type               Type    `xml:"http://www.w3.org/2001/XMLSchema-instance type,attr"`
	SQLExpression      *string `xml:"SqlExpression"`
	CompatibilityLevel *int64
	Parameters         *Parameters
}

// Parameters is a list of named values in a subscription rule, such as the parameters of its SQL expression.
type Parameters struct {
	List []Parameter `xml:"KeyValueOfstringanyType"`
}

// Parameter is a named value.
type Parameter struct {
	Key   string
	Value Value
}

// Value is a value with its type: the local name of an XML schema type, such as "int".
type Value struct {
	Type string
	Text string
}

// valueElement is the XML form of a Value. It declares the namespace prefix that its type attribute uses.
type valueElement struct {
	Type Type   `xml:"http://www.w3.org/2001/XMLSchema-instance type,attr"`
	XSD  string `xml:"xmlns:d6p1,attr"`
	Text string `xml:",chardata"`
}

// MarshalXML encodes the value and its type. The element declares its own namespace prefix, so it is
// self-contained.
func (v Value) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return e.EncodeElement(valueElement{Type: Type("d6p1:" + v.Type), XSD: spaceSchema, Text: v.Text}, start)
}

// UnmarshalXML decodes the value, accepting any namespace prefix on its type.
func (v *Value) UnmarshalXML(d *xml.Decoder, start xml.StartElement) error {
	var element struct {
		Type string `xml:"http://www.w3.org/2001/XMLSchema-instance type,attr"`
		Text string `xml:",chardata"`
	}
	if err := d.DecodeElement(&element, &start); err != nil {
		return err
	}
	_, local, found := strings.Cut(element.Type, ":")
	if !found {
		local = element.Type
	}
	*v = Value{Type: local, Text: element.Text}
	return nil
}

func (*Rule) element() string { return "RuleDescription" }

func (d *Rule) complete() {
	d.declare()
	d.XMLName = xml.Name{Local: d.element()}
}

func (d *Rule) clean() { d.XMLName, d.spaces, d.CreatedAt = xml.Name{}, spaces{}, nil }
