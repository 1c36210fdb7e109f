# The comments give the reason for each linter and exclusion.
version: "2"

linters:
  default: none
  enable:
    - errcheck        # an ignored error can make a join report the wrong result
    - errorlint       # errors are wrapped everywhere: == and type assertions miss them
    - govet           # Go's standard checks
    - staticcheck     # real bugs, dead branches, deprecated calls
    - unused          # dead code must be deleted
    - ineffassign     # a value computed and dropped is often a forgotten check
    - bodyclose       # a leaked response body is a leaked connection to a peer port
    - noctx           # every blocking call takes a context
    - funlen          # a function should fit on one screen
    - nilerr          # returning nil after an error hides the failure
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
    presets: [std-error-handling]  # Close, Flush, Fprint: their errors cannot be handled
    rules:
      - path: _test\.go
        linters:
          - funlen        # a table may be long
          - errcheck      # tests may ignore cleanup errors
          - noctx         # a fake server of a test needs no deadline
          - bodyclose
          - errorlint     # tests check exact error types
      - path: _test\.go
        text: shadow      # subtests may reuse variable names
        linters: [govet]
      - path: (^|/)(link|linkconn|linklistener|linktarget|ports|process)\.go$
        linters: [noctx]  # a test's servers and links end with the test, not with a call
      - source: carry\.Field\[|^\t(network|origin)$
        linters: [unused] # the generic functions of package carry use these embedded fields
      - path: (.+)\.go
        text: 'shadow: declaration of "(err|ctx|cancel|s|c|t|want)" shadows'
        linters: [govet]  # these names are commonly declared again in inner blocks

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
