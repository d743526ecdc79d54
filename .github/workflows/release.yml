# Builds the wheel, and the image for x86-64 and ARM. A tag publishes them; a run by hand only builds them.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  wheel:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v7
        with:
          node-version-file: package.json
      - run: python3 -m pip wheel --no-deps --wheel-dir dist . && cp penncloud/constraints.txt dist
      - name: The tag names the version of the package
        if: github.event_name == 'push'
        run: ls "dist/penncloud-${GITHUB_REF_NAME#v}-py3-none-any.whl"
      - uses: actions/upload-artifact@v4
        with:
          name: wheel
          path: dist

  image:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 40
    env:
      IMAGE: penncloud:${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v7
      - run: >-
          docker build --file Containerfile --tag "$IMAGE"
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - name: A cloud starts in it
        run: |
          openssl rand -hex 16 >password
          docker run --detach --name cloud --network none --volume "$PWD/password:/run/secrets/admin_password" "$IMAGE"
          trap 'docker logs cloud' EXIT
          timeout 180 sh -c 'until docker exec cloud check-health; do sleep 2; done'
      - run: docker save --output image.tar "$IMAGE"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.architecture }}
          path: image.tar
          retention-days: 7

  publish:
    if: github.event_name == 'push'
    needs: [wheel, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@v4
      - name: Push both images under one name
        run: |
          name="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "image-$architecture/image.tar"
            docker tag "penncloud:$architecture" "$name-$architecture"
            docker push "$name-$architecture"
          done
          docker buildx imagetools create --tag "$name" "$name-amd64" "$name-arm64"
      - name: Draft the release
        run: gh release create "$GITHUB_REF_NAME" wheel/* --repo "$GITHUB_REPOSITORY" --draft --notes "See CHANGELOG.md."
