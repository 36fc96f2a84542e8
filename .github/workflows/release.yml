# A tag makes a release: the program for Linux and macOS, the npm package, wheels and the page.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  ci:
    uses: ./.github/workflows/ci.yml
  # Together these are `cargo xtask test --long release`, in parallel.
  long:
    strategy:
      matrix:
        product: [core, server, page, package, stores, mixed, etcd]
    uses: ./.github/workflows/ci.yml
    with:
      command: cargo xtask test --long ${{ matrix.product }}
  dist:
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v4
      # musl-gcc for the program that needs no C library of the system.
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y musl-tools
      - run: cargo xtask dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.os }}
          path: target/dist
  release:
    needs: [ci, long, dist]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: dist
      # The page and the npm package are the same from each machine; the sums are of all files together.
      - run: |
          mkdir release
          cp -n dist/*/*.tar.gz dist/*/*.deb dist/*/*.tgz dist/*/*.whl release/
          cd release && sha256sum * > SHA256SUMS
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: npm publish --dry-run ./release/*.tgz
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "${GITHUB_REF_NAME}" --generate-notes release/*
      # The package is published only where the repository has the secret NPM_TOKEN.
      - env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          [ -n "$NPM_TOKEN" ] || exit 0
          registry=$(npm config get registry)
          npm publish "--${registry#https:}:_authToken=$NPM_TOKEN" ./release/*.tgz
      - run: pipx run twine check --strict release/*.whl
      # The wheels are published only where the repository has the secret PYPI_TOKEN.
      - env:
          TWINE_USERNAME: __token__
          TWINE_PASSWORD: ${{ secrets.PYPI_TOKEN }}
        run: |
          [ -n "$TWINE_PASSWORD" ] || exit 0
          pipx run twine upload --non-interactive release/*.whl
