#!/bin/bash
# Stands in for "docker import" in deploy/image.sh, and gives the image to containerd. That saves the emulator minutes
# of work in Docker and a registry.
#
#   engine.sh import [-c INSTRUCTION]... TAR TAG
set -euo pipefail
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
ln -s "${*: -2:1}" layer.tar
printf '%s\n' "$@" | jq -Rs --arg id "sha256:$(openssl sha256 -r layer.tar | cut -c-64)" '
  def each($name): [split("\n")[] | select(startswith($name + " ")) | ltrimstr($name + " ")];
  {architecture: "amd64", os: "linux", rootfs: {type: "layers", diff_ids: [$id]}, config: {
    Env: each("ENV"), User: each("USER")[0], Volumes: (each("VOLUME") | map({(.): {}}) | add),
    Cmd: (each("CMD") | map(fromjson) | add), Entrypoint: (each("ENTRYPOINT") | map(fromjson) | add)}}' >config.json
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"${*: -1}\"], \"Layers\": [\"layer.tar\"]}]" >manifest.json
tar -ch ./* | ctr -n k8s.io images import -
