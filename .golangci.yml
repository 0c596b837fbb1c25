# "make lint" runs golangci-lint with this file, in the version that scripts/tool.sh pins.
version: "2"

run:
  allow-parallel-runners: true

linters:
  default: none
  enable: [depguard, errcheck, errorlint, gocritic, govet, ineffassign, lll, misspell, revive, rowserrcheck,
    sqlclosecheck, staticcheck, unused]
  settings:
    errcheck:
      exclude-functions:
        # These write to a terminal, a hash, or a buffer whose Flush is checked.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # These release a connection or a statement. The errors that matter come from Commit and Rows.Err.
        - (*database/sql.Conn).Close
        - (*database/sql.DB).Close
        - (*database/sql.Rows).Close
        - (*database/sql.Stmt).Close
        - (*database/sql.Tx).Rollback
        - (database/sql/driver.Stmt).Close
        - (net.Conn).Close
        - (net.Listener).Close
    gocritic:
      disable-all: true
      enabled-checks: [initClause] # no "if doSomething(); condition"
    lll:
      line-length: 120
    misspell:
      locale: US
    revive:
      rules:
        - name: exported
          arguments: [disable-stuttering-check]
        - name: package-comments
    staticcheck:
      # The defaults of the stand-alone staticcheck. revive checks the comments.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]

    # The import rules. Tests may import anything but the module test. A path matches as a prefix unless it ends with "$".
    depguard:
      rules:
        # These rules list everything that the packages may import.
        base:
          list-mode: strict
          files: ["${config-path}/internal/base/**", "!$test"]
          allow: [$gostd, github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/]
        store-contract:
          list-mode: strict
          files: ["${config-path}/store/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings
            - github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17
        pure-logic-without-io:
          list-mode: strict
          files: ["${config-path}/dedup/internal/protocol/*.go", "${config-path}/store/internal/rule/*.go", "!$test"]
          allow:
            - crypto/sha256
            - encoding/binary
            - errors
            - fmt
            - math
            - slices
            - sync$
            - time
            - github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry
            - github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings
            - github.com/rocketmq-dedup/rocketmq-dedup-go/store$
        keys-know-no-broker:
          list-mode: strict
          files: ["${config-path}/dedup/key/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/tidwall/gjson
            - github.com/rocketmq-dedup/rocketmq-dedup-go/dedup$
            - github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr
        no-third-party-code:
          list-mode: strict
          files:
            - "${config-path}/{admin,admin/console,dedup}/*.go"
            - "${config-path}/{dedup/internal,internal,metrics/internal}/**"
            - "${config-path}/listener/{anylistener,inspect}/*.go"
            - "${config-path}/store/{filter,internal/*,layeredstore,memstore,pgstore,reconcile,sweep}/*.go"
            - "!${config-path}/internal/{connect,remoting,testkit/pushtest,testkit/testserver,textfile}/**"
            - "!$test"
          allow: [$gostd, github.com/rocketmq-dedup/rocketmq-dedup-go/]

        # Imports point downward: cmd, config, listener and metrics, internal/consumer, dedup, its parts, store.
        below-dedup:
          list-mode: lax
          files:
            - "${config-path}/store/**"
            - "${config-path}/{dedup/internal,internal/contract,internal/steps,internal/status}/**"
            - "!$test"
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/dedup$, desc: imports point downward}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key, desc: imports point downward}
        the-engine-knows-no-format-of-the-tool:
          list-mode: lax
          files: ["${config-path}/dedup/**", "!$test"]
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status, desc: tell the dedup.Tracker instead}
        the-library-does-not-import-the-tool:
          list-mode: lax
          files: [$all, "!${config-path}/{admin,cmd,internal/tool,sample,test}/**", "!$test"]
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/admin, desc: tools use listener/inspect instead}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/cmd, desc: the library must work without the tool}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool, desc: it belongs to the tool}
        released-modules-do-not-import-test: # This rule holds for their tests, too.
          list-mode: lax
          files: [$all, "!${config-path}/{sample/recipes,test}/**"]
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/test/, desc: move the test into the module test}
        below-the-consumer:
          list-mode: lax
          files:
            - "${config-path}/{dedup,internal/contract,internal/steps,internal/status,store}/**"
            - "!$test"
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer, desc: imports point downward}
        below-the-listeners:
          list-mode: lax
          files: ["${config-path}/{admin,dedup,internal,store}/**", "!${config-path}/internal/connect/**", "!$test"]
          allow: [github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect]
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/listener, desc: imports point downward}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/metrics, desc: imports point downward}
        below-config:
          list-mode: lax
          files: ["${config-path}/{admin,dedup,internal,listener,metrics,store}/**", "!${config-path}/internal/connect/**", "!$test"]
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect, desc: imports point downward}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/config, desc: imports point downward}
        oncall-does-not-import-consume:
          list-mode: lax
          files: ["${config-path}/cmd/dedupctl/internal/oncall/**"]
          deny:
            - pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/consume
              desc: move what both need into cli, toolconfig or broker
        consume-does-not-import-oncall:
          list-mode: lax
          files: ["${config-path}/cmd/dedupctl/internal/consume/**"]
          deny:
            - pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/oncall
              desc: move what both need into cli, toolconfig or broker
        no-reflection-in-the-listener:
          list-mode: lax
          files: ["${config-path}/listener/*.go", "!$test"]
          deny:
            - {pkg: reflect, desc: code that reaches into the RocketMQ client is in listener/internal/push}

        # These two rules hold for tests, too. The SDK's root package links 32 modules, and its protocol package 7.
        only-the-grpc-modules-import-the-sdk:
          list-mode: lax
          files: [$all, "!${config-path}/{listener/grpclistener,test/grpc}/**"]
          deny:
            - {pkg: github.com/apache/rocketmq-clients/, desc: move the code into listener/grpclistener or test/grpc}
        the-grpc-listener-imports-no-client:
          list-mode: lax
          files: ["${config-path}/listener/grpclistener/**"]
          allow: [github.com/apache/rocketmq-clients/golang/v5/protocol/v2]
          deny:
            - {pkg: github.com/apache/rocketmq-clients/, desc: use only the package protocol/v2}
            - {pkg: github.com/apache/rocketmq-client-go, desc: its users do not have the remoting client}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting, desc: it links the remoting client}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/listener$, desc: it links the remoting client}

        no-unsafe:
          list-mode: lax
          files: [$all, "!$test"]
          deny:
            - {pkg: unsafe, desc: "it would also allow go:linkname, which the compiler cannot check"}
        drivers-are-the-users-choice:
          list-mode: lax
          files:
            - $all
            - "!${config-path}/{cmd,config/open,config/openkafka,internal/connect,sample,store/pgstore,test}/**"
            - "!**test/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore, desc: take a store.Store}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore, desc: take a store.Store}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore$, desc: take a store.Store}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore$, desc: take a store.Store}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore$, desc: take a store.Store}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore, desc: take a store.Store}
        no-test-libraries:
          list-mode: lax
          files:
            - $all
            - "!**test/*.go"
            - "!${config-path}/test/**"
            - "!${config-path}/internal/testkit/{testserver,tier,wait}/**"
            - "!$test"
          deny:
            - {pkg: testing, desc: only for tests and packages named ...test}
            - {pkg: github.com/anishathalye/porcupine, desc: only for tests and packages named ...test}
            - {pkg: github.com/twmb/franz-go/pkg/kfake, desc: only for tests and packages named ...test}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver, desc: only for tests}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier, desc: only for tests}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait, desc: only for tests}
            - {pkg: github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest, desc: only for tests}
  exclusions:
    rules:
      - {path: _test\.go, linters: [errcheck, errorlint, gocritic, ineffassign, lll, revive, rowserrcheck, sqlclosecheck]}
      - {path: txwatch/rows\.go, source: io\.EOF, linters: [errorlint]} # database/sql compares io.EOF with ==, too
      - {source: '"[^"]*cancelled', linters: [misspell]} # a stored error class, a log attribute and a metric
      - {path: ^sample/, source: defer .*Close\(\), linters: [errcheck]} # the program is exiting
      - {source: "^//\t", linters: [lll]} # a command or a table in a doc comment cannot be wrapped

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/rocketmq-dedup]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
