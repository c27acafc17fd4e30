package yamlhandler

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/jq"
)

// An operation that is polled at its Location fails with an error status. So does the
// poll request itself, and that must never mean "not applied" (worker/W4).
var (
	pollErrors = []int{
		http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly,
		http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}
	// Like a 5xx, these are more often about the poll request or an expired monitor.
	ambiguousErrors = []int{
		http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusGone,
		http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge,
	}
)

// statusTest matches a comparison of .status with error statuses, after jq.Normalize.
var statusTest = regexp.MustCompile(`(?:^|[ (])(?:\.status (==|>=|>) |\.status \| IN\(|IN\(\.status; )((?:[1-5]\d\d\b(?:, )?)+)`)

// indirectStatusTest matches a use of .status that looks as if it covered error statuses.
var indirectStatusTest = regexp.MustCompile(`(?:^|[ (])\.status (?:!= \d|as )`)

// failureStatuses returns the error statuses that poll.failed is tested on: those that
// it names, and the unambiguous ones in its ranges. A condition such as .body.error
// names none, because it would also match an error of the poll request.
func (p *parser) failureStatuses(line int, failed *jq.Expr) (statuses []int) {
	if failed == nil || !failed.MayRead("status") { // in .body | .status, it is the body's field
		return nil
	}
	for _, test := range statusTest.FindAllStringSubmatch(jq.Normalize(failed.String()), -1) {
		for number := range strings.SplitSeq(test[2], ", ") {
			named, _ := strconv.Atoi(number) // the pattern allows only digits
			if test[1] == ">" {
				named++
			}
			switch {
			case named < 300: // as in .status >= 200, which is no test for an error
			case strings.HasPrefix(test[1], ">"):
				for status := max(named, 400); status < 500; status++ {
					if !slices.Contains(pollErrors, status) && !slices.Contains(ambiguousErrors, status) {
						statuses = append(statuses, status)
					}
				}
				if named >= 500 {
					p.warnf(line, "poll.failed is not tested on a range of 5xx statuses, which may be errors of the poll request: name one, as in '.status == 500'")
				}
			case slices.Contains(pollErrors, named):
				p.warnf(line, "poll.failed is never tested on status %d, which is an error of the poll request: remove it", named)
			case named >= 400:
				statuses = append(statuses, named)
			}
		}
	}
	if statuses == nil && indirectStatusTest.MatchString(jq.Normalize(failed.String())) {
		p.warnf(line, "poll.failed is not tested on any error status: name them, as in '.status >= 400'")
	}
	return statuses
}
