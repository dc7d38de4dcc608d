name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

concurrency: release

env:
  VERSION: ${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/nightly.yml

  # The job that runs the build tools has no right to publish. It has only the signing key.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: golang:1.27-bookworm # the tests use this Debian's MkDocs, too
    defaults: {run: {shell: bash}}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # scripts/release clones the tag
          persist-credentials: false
      - name: Let root use git in a clone of another user
        run: git config --global --add safe.directory '*'
      - run: apt-get update && apt-get install -y --no-install-recommends dpkg-dev gnupg mkdocs mkdocs-material zip
      - name: Import the key that signs the APT repository and the provider
        env:
          KEY: ${{ secrets.SIGN_KEY }}
        run: |
          if [[ -n $KEY ]]; then
            gpg --batch --import <<<"$KEY"
            gpg --list-secret-keys --with-colons | awk -F: '$1 == "sec" { print "SIGN_KEY=" $5 }' >>"$GITHUB_ENV"
          fi
      - run: make release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/${{ env.VERSION }}

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04 # it has gh, helm and skopeo
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - name: Push the image
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          skopeo copy --all "oci-archive:rota-$VERSION-image.tar" "docker://ghcr.io/rota-dns/rota:$VERSION"
      - name: Push the chart
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm push "rota-${VERSION#v}.tgz" oci://ghcr.io/rota-dns/charts
      - name: Publish the packages
        env:
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          mapfile -t files < <(awk '{ print $2 }' SHA256SUMS)
          gh release create "$VERSION" --verify-tag --prerelease="$PRERELEASE" \
            --notes "[Changes]($GITHUB_SERVER_URL/$GH_REPO/blob/$VERSION/CHANGELOG.md)" SHA256SUMS "${files[@]}" registry/*

  site:
    needs: publish
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Add the APT repository, if it is signed
        run: if [[ -e apt/rota.asc ]]; then mv apt site/; fi
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site
      - uses: actions/deploy-pages@v5
