#!/bin/sh
set -eu
. "$HERE/scripts/settings.sh"
echo "keeping $KEEP backups"
