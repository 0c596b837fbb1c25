# An image with dedupctl; see docs/deploy.md.
#
#   docker build --build-arg VERSION=v0.1.0 -t dedupctl .
FROM --platform=$BUILDPLATFORM golang:1.27 AS build
ARG TARGETOS TARGETARCH GOPROXY VERSION
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/cache \
    GOCACHE=/cache CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH \
    go build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o /out/dedupctl ./cmd/dedupctl

# "dedupctl consume" runs your command with /bin/sh, so the image cannot be empty. It is tested with Debian's shell.
FROM debian:13-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates tzdata \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/dedupctl /usr/local/bin/
# Kubernetes can check runAsNonRoot only for a numeric user.
USER 65532:65532
ENTRYPOINT ["dedupctl"]
CMD ["--help"]
