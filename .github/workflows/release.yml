name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  # A release must pass make check-all and govulncheck.
  check:
    uses: ./.github/workflows/nightly.yml

  images:
    needs: check
    permissions:
      contents: read
      packages: write
      id-token: write
      attestations: write
    uses: ./.github/workflows/image.yml

  release:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27.5"
      - name: archives
        env:
          VERSION: ${{ github.ref_name }}
        run: make dist
      - name: bill of materials
        env:
          VERSION: ${{ github.ref_name }}
        run: |
          for program in oneeffect worker orchestrator projector taskctl; do
            go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 app \
              -json -licenses -main "cmd/$program" -output "dist/$program-$VERSION.cdx.json" .
          done
          cd dist && sha256sum -- * > SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/*
      - env:
          GH_TOKEN: ${{ github.token }}
          VERSION: ${{ github.ref_name }}
        run: gh release create "$VERSION" --verify-tag --generate-notes dist/*
