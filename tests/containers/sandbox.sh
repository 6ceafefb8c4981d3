# shellcheck shell=bash
# The common start of kube-up and engine-up, which set `backend`, and have `DIR [COMMAND…]` as their arguments.
#
# It runs the script again with its own network, mounts, processes and cgroups. There is no route out, and the machine's /run and /var/lib
# are hidden, so nothing reaches the machine's own Docker. Containers reach the sandbox at 10.244.0.1. Needs root and cgroup v1.
#
#   127.0.0.1:5000   a registry with the login `reader:open-sesame`. It has private/busybox:1.
#   127.0.0.1:5001   the same registry without a login. It sends the layers of slow/… at 100 kB/s.
NODE=10.244.0.1
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")

remove_sandbox() {
  if [ -n "${child:-}" ]; then kill -KILL "$child" 2>/dev/null || true; fi
  for group in "${groups[@]}"; do
    for _ in {1..100}; do
      if find "$group" -depth -type d -exec rmdir {} + 2>/dev/null; then break; fi
      sleep 0.1
    done
  done
  rm -rf --one-file-system "${dir:?}/lib" "$dir/enter"
}

if [ $$ != 1 ]; then
  [ -d /sys/fs/cgroup/memory ] || { echo "error: $0 needs cgroup v1. Boot with systemd.unified_cgroup_hierarchy=0" >&2 && exit 2; }
  mkdir -m 755 "${1:?name a folder that does not exist}"
  dir=$(realpath "$1")
  groups=()
  trap remove_sandbox EXIT
  # The cgroups are below those of the caller, so that its limits still count.
  while IFS=: read -r _ kind path; do
    kind=${kind#name=}
    parent=/sys/fs/cgroup/${kind:-unified}$path
    mkdir "$parent/sandbox-$$"
    groups+=("$parent/sandbox-$$")
    if [ "$kind" = cpuset ]; then cp "$parent"/cpuset.{cpus,mems} "$parent/sandbox-$$"; fi
  done </proc/self/cgroup
  environment=(
    PATH="$here:$(realpath -m "$here/../../target/tools/kubernetes/bin"):$PATH:/usr/sbin:/sbin" HOME="$dir" LANG=C.UTF-8
    SANDBOX="$dir" SANDBOX_BACKEND="${backend:?}" KUBECONFIG="$dir/kubeconfig"
  )
  (
    pid=$BASHPID
    for group in "${groups[@]}"; do echo "$pid" >"$group/cgroup.procs"; done
    cat >"$dir/enter.new" <<END
#!/usr/bin/env bash
for group in ${groups[*]@Q}; do echo \$\$ >"\$group/cgroup.procs"; done
exec nsenter --target $pid --net --mount --uts --ipc --cgroup --pid=/proc/$pid/ns/pid_for_children \\
  env -i -C "\$PWD" ${environment[*]@Q} "\$@"
END
    exec env -i "${environment[@]}" unshare --net --mount --uts --ipc --cgroup --pid --mount-proc --kill-child "$(realpath "$0")" "${@:2}"
  ) <&0 &
  child=$! status=0
  wait "$child" || status=$?
  child=
  exit "$status"
fi

# From here on, this shell is process 1. When it ends, the kernel ends all others.
dir=$SANDBOX caller=$PWD
cd "$dir" || exit
mkdir lib log cni sysctl

start() {
  "$@" >"log/$1.log" 2>&1 </dev/null &
  echo $! >"$1.pid"
}

await() {
  local until=$((SECONDS + 240))
  until "$@" >log/await.log 2>&1; do
    [ $SECONDS -lt $until ] || { tail log/*.log >&2 && echo "error: '$*' still fails. The logs are in $dir/log" >&2 && exit 1; }
    sleep 0.5
  done
}

# Runs the command of the caller. Without one, the sandbox stays until its script is stopped.
serve() {
  await curl -sf http://127.0.0.1:5001/v2/
  make-image 127.0.0.1:5000/private/busybox:1 lib/busybox /bin/echo entry
  chmod +x enter.new
  mv enter.new enter
  echo "$SANDBOX_BACKEND is ready after $SECONDS s. To run a command there: $dir/enter COMMAND" >&2
  cd "$caller" || exit
  if [ $# -gt 0 ]; then "$@"; else sleep infinity; fi
}

mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm
mount --bind lib /var/lib
mount --bind log /var/log
umount -R -l /sys
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
while IFS=: read -r _ kind _; do
  name=${kind#name=}
  at=/sys/fs/cgroup/${name:-unified}
  mkdir "$at"
  if [ -z "$kind" ]; then mount -t cgroup2 cgroup2 "$at"; else mount -t cgroup -o "${kind/name=/none,name=}" cgroup "$at"; fi
done </proc/self/cgroup
# The kubelet and dockerd would change these settings for the whole machine. They get plain files instead.
if [ "$SANDBOX_BACKEND" != podman ]; then
  for key in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
    cat "/proc/sys/$key" >"sysctl/${key##*/}"
    mount --bind "sysctl/${key##*/}" "/proc/sys/$key"
  done
fi
printf '127.0.0.1 localhost\n%s node\n' $NODE >etc-hosts
mount --bind etc-hosts /etc/hosts
echo "nameserver $NODE" >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
mount --make-rshared /
hostname node
ip link set lo up
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add $NODE/24 dev cni0
ip link set cni0 up
cat >cni/10-pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.244.0.0/24"}]], "routes": [{"dst": "10.96.0.0/24"}]}}]}
END

mkdir -p lib/busybox/bin
mkdir -m 1777 lib/busybox/tmp
cp "$(command -v busybox)" lib/busybox/bin
for name in $(busybox --list | grep -vx busybox); do echo "lib/busybox/bin/$name"; done | perl -lne 'symlink "busybox", $_ or die $!'

perl -le 'print "reader:", crypt "open-sesame", q($2b$04$) . "." x 22' >htpasswd
cat >registry.yaml <<END
version: 0.1
log: {level: error}
storage: {filesystem: {rootdirectory: /var/lib/registry}}
http: {addr: "127.0.0.1:5000"}
auth: {htpasswd: {realm: test, path: $dir/htpasswd}}
END
cat >nginx.conf <<END
daemon off; master_process off; pid /run/nginx.pid; events {}
http {
  access_log off;
  proxy_set_header Authorization "Basic $(printf reader:open-sesame | base64)";
  server {
    listen 127.0.0.1:5001;
    location / { proxy_pass http://127.0.0.1:5000; }
    location /v2/slow/ { proxy_pass http://127.0.0.1:5000; limit_rate 100k; }
  }
}
END
mkdir lib/nginx
start docker-registry serve registry.yaml
start nginx -e stderr -c "$dir/nginx.conf"
