package taskfile

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// roundedNumber matches a long number that a spreadsheet has rounded, such as 1.23457E+15.
var roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)

// formattedKey matches what a spreadsheet or a script makes of a key: 1042.0, 1,042, ="1042" or '1042.
var formattedKey = regexp.MustCompile(`^\d+[.,]0+$|^\d{1,3}([,.'’\p{Zs}]\d{3})+([.,]0+)?$|^="|^'`)

var errReformatted = errors.New("looks reformatted")

func looksReformatted(key string) bool {
	return formattedKey.MatchString(key) || roundedNumber.MatchString(strings.ToUpper(key))
}

// setKey takes a row's idempotency key from the KeyColumn field of its payload.
func (o Options) setKey(row *Row) error {
	if o.KeyColumn == "" {
		return nil
	}
	s := &row.Submission
	if s.ExecutionID != "" || s.IdempotencyKey != "" {
		return errors.New("it has its own executionId or idempotencyKey: remove that, or omit --key-column")
	}
	var key identifier
	if json.Unmarshal(fieldsOf(s.Payload)[o.KeyColumn], &key) != nil {
		return fmt.Errorf("its payload has no string or integer field %q: add it, or correct --key-column", o.KeyColumn)
	}
	switch s.IdempotencyKey = strings.TrimSpace(string(key)); {
	case s.IdempotencyKey == "":
		return fmt.Errorf("its key %q is empty: fill it in", o.KeyColumn)
	case !o.keysOnly && !o.KeysAsWritten && looksReformatted(s.IdempotencyKey):
		return fmt.Errorf("its key %.64q %w, as by a spreadsheet, so a task that was submitted with the plain key would run again: "+
			"export the column %q as plain text, or pass --keys-as-written; if the file was submitted before with these keys, pass that flag, because corrected keys run again",
			s.IdempotencyKey, errReformatted, o.KeyColumn)
	case o.keysOnly && roundedNumber.MatchString(s.IdempotencyKey): // Keys checks the other forms, which --accept-lines can accept
		return fmt.Errorf("its key %q is a rounded number: export the file again, with that column formatted as text", o.KeyColumn)
	}
	row.KeyColumn = o.KeyColumn
	return nil
}
