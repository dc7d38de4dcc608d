# shellcheck shell=bash
# The servers of a pair reboot in turn. This is a part of its own, so that it waits at the same time as reboot.sh.
. ./pair.sh

step 'one server reboots after the other, and nobody notices'
reboot_in_turn 'a node on each server' web1 web2
reboot_in_turn 'a node on each server' web2 web1
