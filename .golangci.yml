# These linters find mistakes that are easy to miss in a review. Import rules are checked
# by internal/imports_test.go, not here. contextcheck is left out on purpose:
# work that finishes during shutdown deliberately uses a detached context.
version: "2"

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - bodyclose  # an unclosed response body holds its connection
    - errorlint  # errors are wrapped, so == and type assertions miss them
    - misspell
    - nolintlint # a nolint directive must name its linter and give a reason
    - sloglint   # constant messages and no global logger
    - usetesting # t.Context, t.TempDir, t.Setenv: undone when the test ends
  settings:
    errorlint:
      errorf: false # allow %v, for errors that are deliberately not wrapped
    nolintlint:
      require-explanation: true
      require-specific: true
    sloglint:
      no-global: all
      static-msg: true
  exclusions:
    presets: [std-error-handling] # allow unchecked errors from calls such as Close and Fprint
    rules:
      - path: _test\.go
        linters: [bodyclose] # the linter does not see that a test helper closes the body
      - path: example_test\.go
        source: go box\.Run
        linters: [errcheck] # Run also logs its error
