#!/bin/sh
# wal-command.sh SOCKET archive|restore|recover NAME PATH
#
# Implements PostgreSQL's archive_command and restore_command. Sends the request to the instance
# manager and waits for a response line of the form `<exit status> <message>`. `recover` is like
# `restore`, but for a recovery that stops at the end of the WAL. A missing response must not be
# mistaken for the end of the WAL, so it results in a status above 125, which aborts recovery.
socket=$1 verb=$2 name=$3 path=$4

# The timeout in seconds allows for very slow disks. PostgreSQL retries after a failure.
patience=60

case $path in
  /*) ;;
  *) path=$PWD/$path ;;
esac

# With shut-none, the connection to the instance manager stays open until this script exits.
answer=$(socat -t "$patience" - "UNIX-CONNECT:$socket,shut-none" 2>&1 << END
$verb $name $path
END
)

status=${answer%% *}
words=${answer#"$status"}
case $status in
  '' | *[!0-9]*)
    words=" could not get a response from the instance manager at $socket ${answer:+($answer)}"
    status=1
    [ "$verb" = recover ] && status=130
    ;;
esac
[ -z "${words# }" ] || echo "$verb $name:$words" >&2
exit "$status"
