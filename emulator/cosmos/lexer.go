package cosmos

import (
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

type tokenKind int

const (
	endOfQuery tokenKind = iota
	nameToken
	keywordToken // text is in upper case
	stringToken  // text is unquoted
	numberToken
	parameterToken // text includes the @
	symbolToken
)

type token struct {
	kind       tokenKind
	text       string
	start, end int // byte offsets in the query
}

// keywords are reserved and cannot follow a dot. As in Azure, c.value is a syntax error and must be written
// c["value"].
var keywords = map[string]bool{
	"AND": true, "ARRAY": true, "AS": true, "ASC": true, "BETWEEN": true, "BY": true, "DESC": true,
	"DISTINCT": true, "ESCAPE": true, "EXISTS": true, "FROM": true, "GROUP": true, "IN": true, "JOIN": true,
	"LIKE": true, "LIMIT": true, "NOT": true, "OFFSET": true, "OR": true, "ORDER": true, "SELECT": true,
	"TOP": true, "VALUE": true, "WHERE": true, "HAVING": true,
}

// literals are the named constants. Unlike keywords, they are recognised only in lower case.
var literals = map[string]value{"true": true, "false": false, "null": nil, "undefined": undefined{}}

// syntaxError reports a query that is invalid or uses an unsupported feature. queryFailure converts it to a
// 400 response in Azure's format.
type syntaxError struct {
	start, end int
	code       string
	message    string
}

func (e *syntaxError) Error() string { return e.message }

const (
	codeSyntax      = "SC1001"
	codeUnresolved  = "SC2001"
	codeUnsupported = "SC9999" // not an Azure code: Azure has the feature, but the emulator does not
)

// lex splits a query into tokens.
func lex(query string) ([]token, error) {
	var tokens []token
	for i := 0; i < len(query); {
		c := query[i]
		switch {
		case c == ' ' || c == '\t' || c == '\r' || c == '\n':
			i++
		case strings.HasPrefix(query[i:], "--"):
			if n := strings.IndexByte(query[i:], '\n'); n >= 0 {
				i += n
			} else {
				i = len(query)
			}
		default:
			t, err := lexOne(query, i)
			if err != nil {
				return nil, err
			}
			tokens = append(tokens, t)
			i = t.end
		}
	}
	return append(tokens, token{endOfQuery, "end of query", len(query), len(query)}), nil
}

func lexOne(query string, i int) (token, error) {
	c := query[i]
	switch {
	case isNameStart(c):
		end := i
		for end < len(query) && isNamePart(query[end]) {
			end++
		}
		word := query[i:end]
		if upper := strings.ToUpper(word); keywords[upper] {
			return token{keywordToken, upper, i, end}, nil
		}
		return token{nameToken, word, i, end}, nil
	case c == '@':
		end := i + 1
		for end < len(query) && isNamePart(query[end]) {
			end++
		}
		if end == i+1 {
			return token{}, near(query, i, i+1)
		}
		return token{parameterToken, query[i:end], i, end}, nil
	case c == '\'' || c == '"':
		return lexString(query, i)
	case c >= '0' && c <= '9', c == '.' && i+1 < len(query) && isDigit(query[i+1]):
		return lexNumber(query, i)
	}
	for _, symbol := range []string{"!=", "<>", "<=", ">=", "??", "||"} {
		if strings.HasPrefix(query[i:], symbol) {
			return token{symbolToken, symbol, i, i + len(symbol)}, nil
		}
	}
	if strings.IndexByte("()[]{}.,:?*+-/%=<>&|^~", c) >= 0 {
		return token{symbolToken, string(c), i, i + 1}, nil
	}
	_, size := utf8.DecodeRuneInString(query[i:])
	return token{}, near(query, i, i+size)
}

func lexString(query string, i int) (token, error) {
	quote := query[i]
	for end := i + 1; end < len(query); end++ {
		switch query[end] {
		case '\\':
			end++
		case quote:
			text, err := unquote(query[i+1 : end])
			if err != nil {
				return token{}, &syntaxError{i, end + 1, codeSyntax, err.Error()}
			}
			return token{stringToken, text, i, end + 1}, nil
		}
	}
	return token{}, &syntaxError{i, len(query), codeSyntax, "Syntax error, unterminated string literal."}
}

// unquote decodes the content of a string literal. It accepts JSON's escape sequences and \'.
func unquote(inner string) (string, error) {
	if strings.IndexByte(inner, '\\') < 0 {
		if !utf8.ValidString(inner) {
			return "", fmt.Errorf("Syntax error, the string literal is not valid UTF-8.") //nolint:staticcheck // Azure's wording
		}
		return inner, nil
	}
	var quoted strings.Builder
	quoted.WriteByte('"')
	for i := 0; i < len(inner); i++ {
		switch {
		case inner[i] == '\\' && i+1 < len(inner):
			if inner[i+1] != '\'' {
				quoted.WriteByte('\\')
			}
			i++
			quoted.WriteByte(inner[i])
		case inner[i] == '"':
			quoted.WriteString(`\"`)
		case inner[i] < ' ':
			fmt.Fprintf(&quoted, `\u%04x`, inner[i])
		default:
			quoted.WriteByte(inner[i])
		}
	}
	quoted.WriteByte('"')
	text, err := jsontext.AppendUnquote(nil, quoted.String())
	if err != nil {
		return "", fmt.Errorf("Syntax error, invalid string literal '%s'.", inner) //nolint:staticcheck // Azure's wording
	}
	return string(text), nil
}

func lexNumber(query string, i int) (token, error) {
	end := i
	for end < len(query) && (isNamePart(query[end]) || query[end] == '.' ||
		(query[end] == '+' || query[end] == '-') && (query[end-1] == 'e' || query[end-1] == 'E')) {
		end++
	}
	text := query[i:end]
	if strings.ContainsAny(text, "_xXpPiInN") {
		return token{}, near(query, i, end)
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil {
		return token{}, near(query, i, end)
	}
	return token{numberToken, text, i, end}, nil
}

func isNameStart(c byte) bool {
	return c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

func isNamePart(c byte) bool { return isNameStart(c) || isDigit(c) }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func near(query string, start, end int) *syntaxError {
	return &syntaxError{start, end, codeSyntax,
		fmt.Sprintf("Syntax error, incorrect syntax near '%s'.", strings.ToValidUTF8(query[start:end], "?"))}
}
