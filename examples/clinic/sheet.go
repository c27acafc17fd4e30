package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const maxRows = 10_000

// columns are the names in a file's header. A file without one has them in this order.
var columns = []string{"id", "patient", "phone", "time"}

// row is a booking in a file.
type row struct {
	booking
	line int
}

// parseFile reads a file as a spreadsheet saves it. It ignores empty rows and, below a header, other columns.
func parseFile(file string) (rows []row, err error) {
	if !utf8.ValidString(file) || strings.Contains(file, "\x00") {
		return nil, fmt.Errorf(`%w: the file is not text in UTF-8: save it as "CSV UTF-8"`, errInvalid)
	}
	file = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(file)
	reader := csv.NewReader(strings.NewReader(file))
	reader.Comma, reader.FieldsPerRecord = separator(file), -1
	reader.TrimLeadingSpace = reader.Comma != '\t' // where it would skip an empty cell
	var header []string
	for {
		cells, err := readCells(reader)
		switch {
		case errors.Is(err, io.EOF) && len(rows) > 0:
			return rows, nil
		case errors.Is(err, io.EOF), len(rows) == maxRows && len(cells) > 0:
			return nil, fmt.Errorf("%w: send 1 to %d rows of the form id,patient,phone,time", errInvalid, maxRows)
		case err != nil:
			return nil, fmt.Errorf("%w: %w: correct its quotes", errInvalid, err)
		case len(cells) == 0:
			continue
		}
		if names, ok := asHeader(cells); ok {
			header = names
			continue
		}
		line, _ := reader.FieldPos(0)
		b, err := parseRow(cells, header)
		if err != nil && header == nil && len(rows) == 0 {
			err = fmt.Errorf("%w. If this line is a title, delete it. A header needs the names id, patient, phone and time, once each", err)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		rows = append(rows, row{b, line})
	}
}

// separator returns the most frequent of the separators that spreadsheets use.
func separator(file string) rune {
	return slices.MaxFunc([]rune(",;\t"), func(a, b rune) int { return strings.Count(file, string(a)) - strings.Count(file, string(b)) })
}

// readCells returns the next row's trimmed cells, without the empty ones at its end.
func readCells(reader *csv.Reader) ([]string, error) {
	cells, err := reader.Read()
	used := 0
	for i := range cells {
		if cells[i] = strings.TrimSpace(cells[i]); cells[i] != "" {
			used = i + 1
		}
	}
	return cells[:used], err
}

// asHeader returns the cells in lower case, and reports whether they name each of the columns once.
func asHeader(cells []string) (names []string, ok bool) {
	count := map[string]int{}
	for _, cell := range cells {
		names = append(names, strings.ToLower(cell))
		count[strings.ToLower(cell)]++
	}
	return names, !slices.ContainsFunc(columns, func(name string) bool { return count[name] != 1 })
}

func parseRow(cells, header []string) (booking, error) {
	if header == nil {
		header = columns
	}
	value := map[string]string{}
	for i, cell := range cells[:min(len(cells), len(header))] {
		value[header[i]] = cell
	}
	if len(cells) > len(header) {
		return booking{}, fmt.Errorf("%w: it has %d cells: delete the others, or name every column in a header", errInvalid, len(cells))
	}
	if i := slices.IndexFunc(columns, func(name string) bool { return value[name] == "" }); i >= 0 {
		return booking{}, fmt.Errorf("%w: it has no %s: give id,patient,phone,time, separated by commas, semicolons or tabs", errInvalid, columns[i])
	}
	at, err := time.Parse(time.RFC3339, strings.Replace(value["time"], " ", "T", 1))
	if err != nil { // a spreadsheet's own form has no zone, and may swap the day and the month
		return booking{}, fmt.Errorf("%w: the time is %.40q: format its column as text, and give a time with a zone, such as 2030-01-31T09:00:00Z or 2030-01-31T10:00:00+01:00", errInvalid, value["time"])
	}
	return booking{ID: value["id"], Patient: value["patient"], Phone: value["phone"], At: at}, nil
}

// validateRows rejects a file with an invalid booking, or with two that have one id. A row may be repeated.
func validateRows(rows []row) error {
	byID := map[string]row{}
	for _, r := range rows {
		if err := r.validate(); err != nil {
			return fmt.Errorf("line %d: %w", r.line, err)
		}
		if other, used := byID[r.ID]; used && !other.sameVisit(r.booking) {
			return fmt.Errorf("%w: lines %d and %d have different visits with the id %s: give each its own", errInvalid, other.line, r.line, r.ID)
		}
		byID[r.ID] = r
	}
	return nil
}
