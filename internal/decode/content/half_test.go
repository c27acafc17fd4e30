package content

import (
	"testing"
	"unicode/utf8"
)

func TestReplaceHalves_ChangesNothingElse(t *testing.T) {
	for text, want := range map[string]string{
		`"\ud83d"`:             `"\ufffd"`,
		`"\uDE00\uD83D"`:       `"\ufffd\ufffd"`,
		`"\ud83d\ud83d\ude00"`: `"\ufffd\ud83d\ude00"`,
		`"\ud83d\u0041\n"`:     `"\ufffd\u0041\n"`,
		`"\\\ud83d"`:           `"\\\ufffd"`,
		`"\\ud83d"`:            `"\\ud83d"`,
		`"\ud83d\ude00"`:       `"\ud83d\ude00"`,
		`\ud83d`:               `\ufffd`,
		`\ud8`:                 `\ud8`,
		`\`:                    `\`,
	} {
		input := []byte(text)
		if got := ReplaceHalves(input, utf8.RuneError); string(got) != want || string(input) != text {
			t.Errorf("%s: got %s and the input %s, want %s", text, got, input, want)
		}
	}
}
