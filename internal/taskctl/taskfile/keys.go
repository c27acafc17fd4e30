package taskfile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// maxKeys limits the keys of one file, which are all held in memory.
const maxKeys = 5_000_000

// keyLine is a key and the line that has it.
type keyLine struct {
	line int
	key  string
}

// Keys reads a whole file of business keys. With Options.KeyColumn, that is a file as Open reads it, whose rows may
// repeat a key. Otherwise it has one key on each line, or a JSON array of keys. One bad row rejects the file, because
// a key that is left out would run again. notes is as File.Notes.
func Keys(ctx context.Context, file io.Reader, o Options) (keys, notes []string, err error) {
	o.Type, o.keysOnly = "key", true
	add := func(k keyLine) error {
		if keys = append(keys, k.key); len(keys) > maxKeys {
			return fmt.Errorf("the file has more than %d keys: split it", maxKeys)
		}
		return o.doubtKey(k)
	}
	if o.KeyColumn != "" {
		notes, err = o.readKeyColumn(ctx, file, add)
	} else {
		err = o.readKeyList(file, add)
	}
	if err == nil && len(keys) == 0 {
		err = errors.New("the file has no keys: check the export")
	}
	if err != nil {
		return nil, nil, err
	}
	return keys, notes, nil
}

func (o Options) readKeyColumn(ctx context.Context, file io.Reader, add func(keyLine) error) (notes []string, _ error) {
	f, err := Open(ctx, file, o)
	if err != nil {
		return nil, err
	}
	for row, err := range f.Rows() {
		if row.Err != nil {
			err = fmt.Errorf("line %d: %w", row.Line, row.Err)
		}
		if err := cmp.Or(err, add(keyLine{row.Line, row.Submission.IdempotencyKey})); err != nil {
			return nil, err
		}
	}
	return f.Notes, nil
}

func (o Options) readKeyList(file io.Reader, add func(keyLine) error) error {
	if len(o.Columns) > 0 || o.Separator != "" {
		return errors.New("--columns and --separator describe a table: name its column of keys with --key-column")
	}
	decoded, err := decode(file, o.Encoding, &lineEnds{skip: o.Skip})
	if err != nil {
		return err
	}
	text, err := readAll(decoded)
	if err := cmp.Or(err, checkUTF8(text)); err != nil {
		return err
	}
	text = bytes.TrimSuffix(bytes.TrimPrefix(text, bom), []byte("\x1a"))
	if !isJSONDocument(trim(text)) && !hasObjectLine(text) {
		return o.readKeyLines(text, add)
	}
	var rowErr error
	err = o.jsonRows(text, 0, func(r Row) bool {
		var key identifier
		if json.Unmarshal(r.Submission.Payload, &key) != nil {
			rowErr = fmt.Errorf("line %d is not a string or an integer: for a list of objects, name the key's field with --key-column", r.Line)
		} else {
			rowErr = add(keyLine{r.Line, string(key)})
		}
		return rowErr == nil
	})
	return cmp.Or(err, rowErr)
}

// quotedValue matches a line that is one quoted CSV value.
var quotedValue = regexp.MustCompile(`^"([^"]|"")*"$`)

func (o Options) readKeyLines(text []byte, add func(keyLine) error) error {
	var sample []string
	var phrase keyLine // the first line of several words
	var number, firstLine, words, phrases int
	for line := range bytes.Lines(text) {
		number++
		key := string(trim(line))
		if !o.Accept.has(number) {
			key = strings.TrimRight(key, ",; ") // a spreadsheet's empty columns
		}
		if quotedValue.MatchString(key) {
			key = strings.TrimSpace(strings.ReplaceAll(key[1:len(key)-1], `""`, `"`))
		} else if (strings.ContainsAny(key, ",;\t|\"") || strings.Contains(key, "  ")) && !o.Accept.has(number) {
			return fmt.Errorf("line %d looks like a row of a table, %.64q: name the column of keys with --key-column, or pass --accept-lines 1- if each line is one key", number, key)
		}
		if key == "" {
			continue
		}
		if firstLine = cmp.Or(firstLine, number); len(sample) < sampleRows {
			sample = append(sample, key)
		}
		if !strings.Contains(key, " ") {
			words++
		} else if !o.Accept.has(number) {
			phrase, phrases = cmp.Or(phrase, keyLine{number, key}), phrases+1
		}
		if err := add(keyLine{number, key}); err != nil {
			return err
		}
	}
	if len(sample) > 0 && !o.Accept.has(firstLine) && !hasDigit(sample[0]) && (usualName.MatchString(sample[0]) || all(sample[1:], hasDigit)) {
		return fmt.Errorf("line %d looks like a header: pass --key-column %.64q, or --accept-lines %[1]d if it is a key", firstLine, sample[0])
	}
	if 0 < phrases && phrases < words {
		return notAKey(phrase)
	}
	return nil
}

// commentOrError matches a comment, or a spreadsheet's error such as #REF!.
var commentOrError = regexp.MustCompile(`^# |^#[A-Z/0]+[!?]$|^#+$`)

// doubtKey returns an error for a key that probably matches no message.
func (o Options) doubtKey(k keyLine) error {
	isTotal, _ := totalLabel(k.key)
	switch {
	case strings.TrimSpace(k.key) == "":
		return fmt.Errorf("line %d: the key is empty: fill it in", k.line)
	case o.Accept.has(k.line):
	case looksReformatted(k.key):
		return fmt.Errorf("line %d: the key %.64q looks reformatted: export the keys as plain text, or pass --accept-lines 1- if the messages spell them so", k.line, k.key)
	case isTotal, isDecoration([]string{k.key}), missing.MatchString(k.key), commentOrError.MatchString(k.key):
		return notAKey(k)
	}
	return nil
}

func notAKey(k keyLine) error {
	return fmt.Errorf("line %d: %.64q does not look like a key: pass --skip-lines %[1]d to leave it out, or --accept-lines %[1]d if it is one", k.line, k.key)
}
