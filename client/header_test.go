package client_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"oneeffect/client"
)

func TestSubmit_RejectsAControlCharacterInAHeader(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the request was sent") }))
	defer server.Close()
	for _, c := range []struct{ key, token, want string }{
		{"order-1\r", "secret", `Idempotency-Key contains the control character '\r'`},
		{"order-1", "secret\n", `Authorization contains the control character '\n'`},
	} {
		api, err := client.New(server.URL, client.Options{Token: func(context.Context) (string, error) { return c.token, nil }})
		if err != nil {
			t.Fatal(err)
		}
		_, err = api.Submit(t.Context(), client.Submission{Type: "t", IdempotencyKey: c.key})
		if !errors.Is(err, client.ErrInvalidHeader) || errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}
