package cli

// fields is a table that describes one thing, with a label and a text in each row.
type fields [][]string

// add appends a row. Its text may be untrusted.
func (f *fields) add(label, text string) { *f = append(*f, []string{label, plain(text)}) }

// addIfSet is like add, but omits a row without text.
func (f *fields) addIfSet(label, text string) {
	if text != "" {
		f.add(label, text)
	}
}
