// Package advice follows every kind of advice that taskctl prints and the console shows, and checks the effects at
// the downstream. It has only tests.
//
// Each row of the table brings the order "7" into trouble, on real workers in virtual time. An operator then takes
// the advised steps twice: with the commands exactly as taskctl prints them, and with the console's forms. At the
// end, no dead letter may be left, and each effect must have happened once, even after a resend of the order.
//
// A new condition or action in package internal/tasks/advice needs a row. To run one:
//
//	go test ./test/advice -v -run 'TestAdvice_Followed/rejected$/queue/taskctl'
package advice
