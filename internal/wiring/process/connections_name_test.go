package process

import (
	"testing"
	"time"
)

func TestOpen_AcceptsAPersonsNameAsTheID(t *testing.T) {
	s := Defaults("taskctl")
	s.ID = "Bea Müller"
	s.OrEmulators()
	conns, err := s.Open(Deps{}, nil)
	if err == nil {
		err = conns.Close(t.Context(), time.Second)
	}
	if err != nil {
		t.Fatal(err)
	}
}
