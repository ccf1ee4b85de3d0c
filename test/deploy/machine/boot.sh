# Boots systemd on a copy of this machine in the directory $1, until standard input ends. $COPY is the script that
# makes the copy. It prints the process id of systemd. Needs a namespace of its own for mounts.
set -e
mount --make-rprivate /
mount -t cgroup2 none "$1"
group=$1/snakes-test-$$
mkdir "$group"
# Only the child of unshare enters the group. systemd could not move the parent on, and a group with a process of its own
# gives no controllers to its children (cgroups(7), "no internal processes" rule).
unshare --mount --pid --fork --kill-child --net --uts --ipc bash -ec '
  read -r pid _ </proc/self/stat # as the processes outside see it
  echo "$pid"
  echo 0 >"$1/cgroup.procs"
  exec unshare --cgroup bash -c "$COPY" bash "$0" bash -c "$INIT"' "$1" "$group" </dev/null &
cat >/dev/null
kill -9 $(cat /proc/$!/task/$!/children) 2>/dev/null || true # systemd, which all others end with
wait
# The kernel still ends the processes of the copy.
while [ -d "$group" ]; do find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.02; done
