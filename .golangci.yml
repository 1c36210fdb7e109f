# Each linter is here for a reason; none is here for taste.
version: "2"

linters:
  default: none
  enable:
    - errcheck        # an error that nobody looks at is how a join is misreported
    - errorlint       # errors are wrapped everywhere: == and type assertions miss them
    - govet           # what the compiler's authors found worth a warning
    - staticcheck     # real bugs, dead branches, deprecated calls
    - unused          # what no path reaches any more is deleted, not kept
    - ineffassign     # a value computed and dropped is often a forgotten check
    - bodyclose       # a leaked response body is a leaked connection to a peer port
    - noctx           # every blocking call takes a context
    - funlen          # no function needs scrolling
    - nilerr          # returning nil where err is not nil hides an outcome
    - usetesting      # tests take their context and directories from testing
    - misspell
  settings:
    funlen:
      lines: 60
      statements: 45
    govet:
      enable: [nilness, shadow]
    staticcheck:
      checks: ["all", "-ST1000", "-ST1020", "-ST1021", "-ST1022", "-QF*"]
  exclusions:
    presets: [std-error-handling]  # Close, Flush, Fprint: nothing is to be done about them
    rules:
      - path: _test\.go
        linters:
          - funlen        # a table may be long
          - errcheck      # a test may close and forget
          - noctx         # a fake server of a test needs no deadline
          - bodyclose
          - errorlint     # a test means this very type, and prints what it got
      - path: _test\.go
        text: shadow      # the names of a case are its own
        linters: [govet]
      - path: (^|/)(link|linkconn|linklistener|linktarget|ports|process)\.go$
        linters: [noctx]  # a test's servers and links end with the test, not with a call
      - path: (.+)\.go
        text: 'shadow: declaration of "(err|ctx|cancel|s|c|t|want)" shadows'
        linters: [govet]  # the idiom of an error, a bounded context or a case per block

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
