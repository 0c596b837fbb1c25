# The pattern "work" stands for the packages of all modules in go.work. CONTRIBUTING.md explains the targets.
.PHONY: test full long lint bench tidy generate screenshots site cross

test:
	scripts/test.sh

full long:
	scripts/test.sh $@

lint:
	scripts/check.sh

bench:
	scripts/bench.sh

tidy:
	scripts/tidy.sh

generate:
	go run ./scripts/gate -write
	go test ./test/pairs -run Rejections -write
	go test ./config -run 'TestAllProblems|TestSettingsThat' -update

screenshots:
	DEDUP_TEST_STRICT=1 go test ./admin/console -count=1 -run Screenshots -write

site:
	scripts/site.sh

cross:
	GOOS=darwin go vet work
	GOOS=windows go vet work
	for folder in $$(cat scripts/workspaces.txt); do \
		GOOS=darwin go vet -C $$folder ./... && GOOS=windows go vet -C $$folder ./... || exit 1; \
	done
