# The pattern "work" stands for the packages of all modules in go.work. CONTRIBUTING.md explains the targets.
.PHONY: test lint integration matrix bench tidy generate cross

test:
	go test -short work

lint:
	scripts/check.sh lint

integration:
	scripts/test.sh

matrix:
	scripts/matrix.sh

bench:
	scripts/bench.sh

tidy:
	scripts/tidy.sh

generate:
	go run ./scripts/gate -write
	go test ./cmd/dedupctl/internal/pairtest -run Refusals -write

cross:
	GOOS=darwin go vet work
	GOOS=windows go vet work
