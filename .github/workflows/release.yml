# A tag makes a release: the program for Linux and macOS, the npm package, wheels and the web UI.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  GH_REPO: ${{ github.repository }}
  PRERELEASE: ${{ contains(github.ref_name, '-') }}
  NPM_TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - name: Check the tag against the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version."
            exit 1
          fi
  prove:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        part: [ci, core, mutants, server, page, classroom, lessons, browsers, package, stores, examples, etcd, kubernetes]
    uses: ./.github/workflows/job.yml
    with:
      long: true
      name: ${{ matrix.part }}
      command: cargo xtask prove ${{ matrix.part }}
  dist:
    needs: version
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v6
      # musl-gcc for the program that needs no C library of the system.
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y musl-tools
      - run: rustup toolchain install
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      - run: cargo xtask dist
      - name: Try the program and the npm package
        timeout-minutes: 10
        run: |
          tar -xzf target/dist/kvorum-[0-9]*.tar.gz -C "$RUNNER_TEMP" --strip-components 1
          .ci/smoke "$RUNNER_TEMP/kvorum" "$PWD"/target/dist/*.tgz
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.os }}
          path: target/dist
  release:
    needs: [prove, dist]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          path: dist
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      # Each machine builds the site, the npm package and the Go modules. One copy is kept.
      - name: Collect the files
        run: |
          mkdir release
          for file in dist/*/kvorum*; do cp "$file" release/; done
          cd release && sha256sum kvorum* > SHA256SUMS
      - name: Check the npm package
        run: npm publish --dry-run --tag "$NPM_TAG" ./release/*.tgz
      - run: pipx run twine check --strict release/*.whl
      # A repeated run keeps the release. A draft may lack files, and a moved tag has other files.
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if notes=$(gh release view "$GITHUB_REF_NAME" --json isDraft,body --jq 'select(.isDraft | not).body'); then
            [[ $notes == *"$GITHUB_SHA"* ]] && exit 0
            echo "::error::The release is a draft, or not from this commit. Delete it, and repeat this job."
            exit 1
          fi
          gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" release/* \
            --notes "[Changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md), commit $GITHUB_SHA."
  # Each destination has its own job, so that one refusal does not stop the others.
  pypi:
    needs: release
    runs-on: ubuntu-24.04
    steps:
      - name: Publish to PyPI, if the secret is set
        env:
          GH_TOKEN: ${{ github.token }}
          TWINE_USERNAME: __token__
          TWINE_PASSWORD: ${{ secrets.PYPI_TOKEN }}
        run: |
          [ -n "$TWINE_PASSWORD" ] || exit 0
          gh release download "$GITHUB_REF_NAME" --pattern '*.whl'
          pipx run twine upload --non-interactive --skip-existing ./*.whl
  npm:
    needs: release
    if: vars.NPM_PUBLISH == 'true'
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      id-token: write
    steps:
      # Trusted publishing needs npm 11.5.1.
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - name: Publish to npm
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release download "$GITHUB_REF_NAME" --pattern '*.tgz'
          tar -xzf ./*.tgz
          cd package
          # npm refuses a package that does not name the repository that publishes it.
          npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GH_REPO.git"
          # npm's site cannot follow links to the manual inside the package.
          sed -i "s|](page/docs/|](https://${GH_REPO%/*}.github.io/${GH_REPO#*/}/docs/|g" README.md
          npm publish --tag "$NPM_TAG"
  pages:
    needs: release
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pages: write
      id-token: write
    concurrency: pages
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v6
      - id: pages
        uses: actions/configure-pages@v6
      - run: rustup toolchain install
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      # The site is built again, because the preview picture of shared links needs its address.
      - run: cargo xtask build --page-only
        env:
          KVORUM_SITE_URL: ${{ steps.pages.outputs.base_url }}/
      - uses: actions/upload-pages-artifact@v5
        with:
          # The artifact of an earlier attempt stays, and two of one name cannot be deployed.
          name: site-${{ github.run_attempt }}
          path: target/site
      - id: deploy
        uses: actions/deploy-pages@v5
        with:
          artifact_name: site-${{ github.run_attempt }}
