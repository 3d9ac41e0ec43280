#!/bin/sh
# Runs the pgswarm CLI from its image, as the calling user, on this machine's Docker engine.
# PGSWARM_IMAGE names the image. The default is the image of this node's operator.
set -eu

socket=/var/run/docker.sock
case ${DOCKER_HOST:-} in unix://*) socket=${DOCKER_HOST#unix://} ;; esac
image=${PGSWARM_IMAGE:-$(docker -H "unix://$socket" ps --all --latest --format '{{.Image}}' \
  --filter label=com.docker.swarm.service.name=pgswarm_operator)}
if [ -z "$image" ]; then
  echo 'pgswarm: no operator was found on this node. Set PGSWARM_IMAGE to the name of the image.' >&2
  exit 1
fi

# Docker consumes all of its input, so only the commands that read it get it.
input=false terminal=false command=${1:-} previous=
case $command in psql | load) input=true ;; esac
if [ -t 0 ] && [ -t 1 ]; then input=true terminal=true; fi

# This machine's files are below /host in the container. The first pattern lists the arguments
# that name files elsewhere.
for argument; do
  shift
  option=$previous prefix= value=$argument previous=$argument
  case $argument in --*=*) option=${argument%%=*} prefix=${argument%%=*}= value=${argument#*=} ;; esac
  case "$command $option $value" in
    'psql '* | *' --ca-file '* | *' --watch '* | *' --git'* | *' --allow-sources '*) ;;
    *' -' | *' /dev/stdin') input=true ;;
    *' /dev/stdout') ;;
    "$command $option /"*) value=/host$value ;;
  esac
  set -- "$@" "$prefix$value"
done

set -- "$image" "$@"
for group in $(id -G); do set -- --group-add "$group" "$@"; done
for name in DOCKER_HOST DOCKER_CONTEXT DOCKER_TLS_VERIFY DOCKER_CERT_PATH DOCKER_CONFIG HOME USER \
  SUDO_USER TERM TZ NO_COLOR PGSWARM_LOG_LEVEL http_proxy https_proxy no_proxy; do
  set -- --env "$name" "$@"
done
for path in "${HOME:-}/.docker" "${HOME:-}/.ssh" "${DOCKER_CONFIG:-}" "${DOCKER_CERT_PATH:-}"; do
  case " $* " in *" $path:$path "*) continue ;; esac
  [ ! -d "$path" ] || set -- --volume "$path:$path" "$@"
done

# Docker must not log the output, which can contain dumps and passwords.
exec docker -H "unix://$socket" run --rm --interactive=$input --tty=$terminal --log-driver none \
  --network host --user "$(id -u):$(id -g)" --security-opt label=disable \
  --volume "$socket:$socket" --volume /etc/passwd:/etc/passwd:ro \
  --volume /:/host --env PGSWARM_HOST_ROOT=/host --workdir "/host$(pwd -P)" \
  --env "SSH_AUTH_SOCK=${SSH_AUTH_SOCK:+/host$SSH_AUTH_SOCK}" "$@"
