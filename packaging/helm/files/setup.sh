#!/bin/sh
# Makes the credentials that Helm must not draw, because it would draw them again at each rendering. Runs in the Pod of a server.
#
#   setup.sh cluster-secret SECRET     copies the cluster secret into the Pod. A new cluster first creates it.
#   setup.sh invite PREFIX [POOL…]     fills each empty Secret of a pool with an invitation. All worker names begin with PREFIX.
#
# A POOL has several lines: its Secret, and then the arguments of `chrono-flow worker invite`.
# Both commands retry forever, and are safe to interrupt. No credential appears in the arguments of a process, or in the log.
set -uf
trap 'exit 143' TERM

account=/run/kubernetes
retry_s=2
recheck_s=60
newline='
'
case $KUBERNETES_SERVICE_HOST in
  *:*) host="[$KUBERNETES_SERVICE_HOST]" ;;
  *) host=$KUBERNETES_SERVICE_HOST ;;
esac
secrets=https://$host:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(cat $account/namespace)/secrets

# A signal interrupts `wait`, but not a command in the foreground.
pause() {
  sleep "$1" &
  wait $!
}

# call METHOD URL [TYPE BODY]: sets `status` and `answer`. BODY has no white space.
call() {
  answer=$(
    {
      printf 'header = "Authorization: Bearer %s"\n' "$(cat $account/token)"
      [ $# = 2 ] || printf 'header = "Content-Type: application/%s"\ndata = %s\n' "$3" "$4"
    } | curl --config - --silent --show-error --globoff --noproxy '*' --max-time 10 --cacert $account/ca.crt \
      --write-out '\n%{http_code}' --request "$1" "$2"
  )
  status=${answer##*"$newline"}
  case $status in
    2??) ;;
    *) echo "$1 $2: status $status $(field reason)"; return 1 ;;
  esac
}

field() {
  printf '%s\n' "$answer" | sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p"
}

# Kubernetes refuses a POST if the Secret exists, and this account has no right to change it.
create_cluster_secret() {
  if [ -e /var/lib/chrono-flow/data/raft ]; then
    echo "The Secret $1 is missing, but this volume belongs to a cluster. Restore the Secret. For a new cluster, delete the volumes."
    return 1
  fi
  [ "$POD_INDEX" = 1 ] || { echo "Waiting until controller 1 has created the Secret $1."; return 1; }
  random=$(head -c 32 /dev/urandom | base64)
  [ ${#random} = 44 ] || return
  # It gets no labels, because Argo CD would prune it by them.
  call POST "$secrets" json "{\"metadata\":{\"name\":\"$1\"},\"stringData\":{\"cluster-secret\":\"$random\"}}" || return
  echo "Created the Secret $1. Keep a copy of it."
}

copy_cluster_secret() {
  if ! call GET "$secrets/$1"; then
    [ "$status" = 404 ] || return
    create_cluster_secret "$1" || return
  fi
  [ -n "$(field cluster-secret)" ] || { echo "The Secret $1 lacks the key cluster-secret."; return 1; }
  umask 077
  field cluster-secret | base64 -d > /run/cluster-secret/cluster-secret
}

has_line() {
  printf '%s\n' "$1" | grep -qxF -- "$2"
}

# Sets `invited` to one line for each invitation of a pool.
list_invited() {
  table=$(chrono-flow worker invitations) || return
  invited=$(printf '%s\n' "$table" | sed -n "s/^\(${prefix}[a-z0-9]*-\*\) .*/\1/p")
}

# invite_pool SECRET NAMES [FLAG…]. A filled Secret stays as it is, so an invitation that an admin has revoked does not come back.
invite_pool() {
  secret=$1
  shift
  call GET "$secrets/$secret" || return
  [ -z "$(field invitation)" ] || return 0
  # Workers that have joined by the previous invitation stay.
  if has_line "$invited" "$1"; then chrono-flow worker revoke "$1" > /dev/null || return; fi
  invitation=$(chrono-flow worker invite "$@" --uses 10000 --expires 3650d 2> /tmp/said) || { cat /tmp/said; return 1; }
  # A controller that was still starting may not have listed the previous one. The next attempt revokes both.
  list_invited || return
  [ "$(printf '%s\n' "$invited" | grep -cxF -- "$1")" = 1 ] || return
  call PATCH "$secrets/$secret" merge-patch+json "{\"stringData\":{\"invitation\":\"$invitation\"}}" || return
  echo "Invited $1 by the Secret $secret."
}

# The server trusts this container without a token, because it has the same user and network.
invite_pools() {
  prefix=$1
  shift
  list_invited || return
  IFS=$newline
  result=0
  for pool in "$@"; do
    # shellcheck disable=SC2086 # Each line is one argument.
    invite_pool $pool || result=1
  done
  for names in $invited; do
    has_line "$*" "$names" && continue
    echo "Revoking the invitation for $names, because its pool is gone."
    chrono-flow worker revoke "$names" > /dev/null || result=1
  done
  return $result
}

command=$1
shift
case $command in
  cluster-secret)
    until copy_cluster_secret "$1"; do pause $retry_s; done
    ;;
  invite)
    # Two inviters would revoke each other's invitations.
    [ "$POD_INDEX" = "$INVITER" ] || echo "Controller $INVITER invites the workers."
    while true; do
      if [ "$POD_INDEX" != "$INVITER" ] || invite_pools "$@"; then pause $recheck_s; else pause $retry_s; fi
    done
    ;;
esac
