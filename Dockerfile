# syntax=docker/dockerfile:1
# Builds all binaries once, with one image target for each:
#
#   docker build --target worker --build-arg VERSION=v0.1.0 --tag oneeffect/worker .
#
# The build cross-compiles, so other architectures need no emulation.
FROM --platform=$BUILDPLATFORM golang:1.27.5-bookworm AS build
ARG TARGETOS
ARG TARGETARCH
WORKDIR /src
COPY go.mod go.sum ./
RUN --mount=type=cache,target=/go/pkg/mod go mod download
COPY . .
ARG VERSION=devel
# grpcnotrace omits gRPC's debug pages, whose templates stop the linker from removing unused methods.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH \
    go build -trimpath -tags grpcnotrace -ldflags "-s -w -X oneeffect/internal/process.version=$VERSION" -o /out/ \
    ./cmd/worker ./cmd/orchestrator ./cmd/projector ./cmd/taskctl ./emulator

# Runs as a non-root user, with no shell or package manager.
FROM gcr.io/distroless/static-debian13:nonroot AS base
WORKDIR /app
USER 65532:65532

FROM base AS taskctl
COPY --from=build /out/taskctl /app/taskctl
ENTRYPOINT ["/app/taskctl"]

# For testing only: the emulator's keys are public.
FROM base AS emulator
COPY --from=build /out/emulator /app/emulator
ENTRYPOINT ["/app/emulator"]

FROM base AS projector
COPY --from=build /out/projector /app/projector
EXPOSE 8083
ENTRYPOINT ["/app/projector"]

FROM base AS orchestrator
COPY --from=build /out/orchestrator /app/orchestrator
EXPOSE 8080
ENTRYPOINT ["/app/orchestrator"]

# The default handlers. Deployments mount their own and set ONEEFFECT_WORKER_HANDLERS.
FROM base AS worker
COPY --from=build /out/worker /app/worker
COPY handlers.yaml /app/handlers.yaml
ENTRYPOINT ["/app/worker"]
